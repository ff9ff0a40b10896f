// All that the roots of some metadata need, at one moment at which nothing changes: neither the metadata nor the blobs.

import type { BlobStore } from '../base/blob-store.js';
import { type BlobHash, emptyDigest, formatHash, hashesEqual } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import type { KvStore } from '../meta/kv.js';
import type { DataKinds } from '../store/gc/data-kind.js';
import { HashSet } from '../store/gc/hash-set.js';
import type { Marks, Root } from '../store/gc/root.js';
import { rootRows } from '../store/gc/root-rows.js';

export interface NeededSetDeps {
  readonly store: Pick<BlobStore, 'open'>;
  readonly kv: Pick<KvStore, 'get' | 'range'>;
  readonly kinds: DataKinds;
  /** The blobs that there are. */
  readonly present: Pick<HashSet, 'has'>;
  /** Told of a root that lacks something. Others that need the same are passed over. */
  onLack(lack: Lack): void;
}

export interface Lack {
  readonly root: Root;
  /** One of those that are missing; undefined if a list of blobs makes no sense. */
  readonly blob: BlobHash | undefined;
  /** A list of blobs cannot be read, so that the root may need any blob. */
  readonly mayNeedAny: boolean;
}

export async function findNeeded({ store, kv, kinds, present, onLack }: NeededSetDeps): Promise<HashSet> {
  const needed = new HashSet();
  const nodes = new HashSet();
  const mark = async (root: Root) => {
    let lacking: BlobHash | undefined;
    const marks: Marks = {
      enter(node) {
        marks.add(node);
        if (nodes.has(node)) return false;
        nodes.add(node);
        return true;
      },
      add(blob) {
        if (needed.has(blob) || hashesEqual(blob, emptyDigest.hash)) return;
        needed.add(blob);
        if (!present.has(blob)) lacking ??= blob;
      },
    };
    const isWhole = await root.mark(marks);
    if (lacking !== undefined || !isWhole) onLack({ root, blob: lacking, mayNeedAny: !isWhole });
  };
  for (const kind of kinds.roots({ store, kv })) {
    for await (const items of rootRows(kv, kind.prefix)) await Promise.all(items.map((item) => mark(kind.root(item))));
  }
  return needed;
}

/** `outcome` continues a sentence about the root. */
export async function describeLack({ root, blob }: Lack, outcome: string): Promise<CairnError> {
  const lost = blob === undefined ? 'its list of blobs makes no sense' : `${formatHash(blob)} is missing or damaged`;
  return new CairnError('corrupt', `${await root.describe(blob ?? emptyDigest.hash)} ${outcome}: ${lost}`);
}
