// The mark phase of mark and sweep: finds every blob that is reachable from the GC roots in some metadata. Neither the
// metadata nor the blobs may change while it runs.

import { type BlobHash, emptyDigest, formatHash, hashesEqual, hashKey } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import type { BlobStore } from '../base/store/blob-store.js';
import { allRows } from '../meta/all-rows.js';
import type { KvStore } from '../meta/kv.js';
import type { DataKinds } from '../store/gc/data-kind.js';
import { HashSet } from '../store/gc/hash-set.js';
import { describeRoot, type Marks, type Root } from '../store/gc/root.js';
import { rootRows } from '../store/gc/root-rows.js';

export interface ReachableSetDeps {
  readonly store: Pick<BlobStore, 'open'>;
  readonly kv: Pick<KvStore, 'get' | 'range'>;
  readonly kinds: Pick<DataKinds, 'roots'>;
  readonly present: Pick<HashSet, 'has'>;
  /** Called for an incomplete root. A missing blob is reported only for the first root that references it. */
  onIncomplete(lack: IncompleteRoot): void;
}

export interface IncompleteRoot {
  readonly root: Root;
  /** One of the missing blobs; undefined if none is missing but a node (a list of blobs) is unreadable. */
  readonly blob: BlobHash | undefined;
  /** A node is unreadable, so the root may reference any blob. */
  readonly isUnreadable: boolean;
}

export async function findReachable({ store, kv, kinds, present, onIncomplete }: ReachableSetDeps): Promise<HashSet> {
  const reachable = new HashSet();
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
        if (reachable.has(blob) || hashesEqual(blob, emptyDigest.hash)) return;
        reachable.add(blob);
        if (!present.has(blob)) lacking ??= blob;
      },
    };
    const isWhole = await root.mark(marks);
    if (lacking !== undefined || !isWhole) onIncomplete({ root, blob: lacking, isUnreadable: !isWhole });
  };
  for (const kind of kinds.roots({ store, kv })) {
    for await (const items of rootRows(kv, kind.prefix)) await Promise.all(items.map((item) => mark(kind.root(item))));
  }
  return reachable;
}

/** The values of cache keys, and the blobs that may be git-lfs objects without a row. A missing value was evicted or overwritten. */
export async function findKeyed(kinds: DataKinds, keyRecords: Pick<KvStore, 'range'>) {
  const [keyed, unclassified] = [new HashSet(), new HashSet()];
  for await (const { value } of allRows(keyRecords)) {
    const blob = kinds.referenceIn(value);
    if (blob !== undefined) keyed.add(blob);
    for (const kind of kinds.all) {
      const kept = kind.unclassifiedIn?.(value);
      if (kept !== undefined) unclassified.add(kept);
    }
  }
  return { keyed, unclassified };
}

/** Returns every incomplete root, also those that lack the same blob. Only after a loss does it walk the roots twice. */
export async function findIncomplete(deps: Omit<ReachableSetDeps, 'onIncomplete'>): Promise<IncompleteRoot[]> {
  const { store, kv, kinds, present } = deps;
  const incomplete: IncompleteRoot[] = [];
  await findReachable({ ...deps, onIncomplete: (root) => void incomplete.push(root) });
  if (incomplete.splice(0).length === 0) return incomplete;
  /** The nodes of complete roots. */
  const complete = new HashSet();
  const check = async (root: Root) => {
    let lacking: BlobHash | undefined;
    const entered = new Map<string, BlobHash>();
    const marks: Marks = {
      enter(node) {
        marks.add(node);
        if (complete.has(node) || entered.has(hashKey(node))) return false;
        entered.set(hashKey(node), node);
        return true;
      },
      add(blob) {
        if (!present.has(blob) && !hashesEqual(blob, emptyDigest.hash)) lacking ??= blob;
      },
    };
    const isWhole = await root.mark(marks);
    if (lacking !== undefined || !isWhole) incomplete.push({ root, blob: lacking, isUnreadable: !isWhole });
    else for (const node of entered.values()) complete.add(node);
  };
  for (const kind of kinds.roots({ store, kv })) {
    for await (const items of rootRows(kv, kind.prefix)) for (const item of items) await check(kind.root(item));
  }
  return incomplete;
}

/** `outcome` is the predicate of a sentence whose subject is the root, such as "cannot be restored". */
export async function describeIncomplete({ root, blob }: IncompleteRoot, outcome: string): Promise<CairnError> {
  const lost = blob === undefined ? 'its list of blobs is unreadable' : `${formatHash(blob)} is missing or damaged`;
  return new CairnError('corrupt', `${await describeRoot(root, blob ?? emptyDigest.hash)} ${outcome}: ${lost}`);
}
