// Finds out whether blobs are part of a public file or tree. Clients resolve a name, and then read its nodes and content by
// digest, so a reader of public namespaces may read those blobs, and no others.
//
// The first query marks the blobs of all public names, as GC does, and later ones apply the metadata's changes. Each result is
// exact for a revision that is at least as new as the query.

import { Batcher } from '../../base/async/batcher.js';
import type { Clock } from '../../base/clock.js';
import { type BlobHash, hashKey } from '../../base/digest.js';
import { isWithin } from '../../base/names/namespace.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { keyText, prefixRange } from '../../meta/keys.js';
import type { KeyValue, KvStore } from '../../meta/kv.js';
import { rowsIn } from '../../meta/within-ranges.js';
import { Reachability } from '../../store/gc/reachability.js';
import type { Marks, Root, RootKind } from '../../store/gc/root.js';
import { manifestsReferrer } from '../file/file-roots.js';
import { decodeFileRow, decodeVersionRow, fileKeys } from '../file/file-rows.js';
import { decodeVersion, treeNameKeys } from '../tree/tree-name-rows.js';
import { treeRoots } from '../tree/tree-roots.js';
import type { NamespaceCatalog } from './namespace-catalog.js';

/** Marking from scratch drops the marks of deleted names, and finds the blobs below a node that has been repaired. */
export const publicMarksMillisecondsMax = 1_800_000;

export interface PublicContentDeps {
  readonly kv: KvStore;
  readonly store: Pick<BlobStore, 'open'>;
  readonly catalog: Pick<NamespaceCatalog, 'all'>;
  readonly clock: Clock;
}

export class PublicContent {
  #marks: { readonly namespaces: string; readonly since: number; readonly reachability: Reachability } | undefined;
  readonly #queries = new Batcher<readonly BlobHash[], boolean>({
    select: (queue) => queue,
    run: async (batch) => {
      const others = await this.#reachability().findUnreachable(batch.flatMap(({ request }) => request));
      const hidden = new Set(others.map(hashKey));
      for (const { request, resolve } of batch) resolve(!request.some((blob) => hidden.has(hashKey(blob))));
    },
  });

  constructor(private readonly deps: PublicContentDeps) {}

  /** Whether each of the blobs is part of some version of a public file or tree. */
  hasAll(blobs: readonly BlobHash[]): Promise<boolean> {
    return this.#queries.add(blobs);
  }

  #reachability(): Reachability {
    const { kv, clock, catalog } = this.deps;
    const opened = catalog.all.flatMap(({ namespace, isPublic }) => (isPublic ? [namespace] : []));
    const [namespaces, now] = [JSON.stringify(opened), clock.monotonic()];
    if (this.#marks?.namespaces !== namespaces || now - this.#marks.since >= publicMarksMillisecondsMax) {
      const reachability = new Reachability({ kv, clock, kinds: publicRoots(this.deps, opened) });
      this.#marks = { namespaces, since: now, reachability };
    }
    return this.#marks.reachability;
  }
}

/** A file counts by its row by name, because a move changes no other row that GC reads. */
function publicRoots({ kv, store }: PublicContentDeps, namespaces: readonly string[]): RootKind[] {
  const trees = treeRoots(store);
  const publicRoot = (name: string, mark: (marks: Marks) => Promise<unknown>): Root => ({
    async mark(marks) {
      if (isWithin(namespaces, name)) await mark(marks);
      // What an unreadable node references stays private.
      return true;
    },
    label: async () => ({ kind: 'file', name }),
  });
  const treeRoot = (item: KeyValue) => publicRoot(decodeVersion(item.value).name, trees.root(item).mark);
  const fileRoot = ({ value }: KeyValue) => {
    const { name, fileId, versions, latest } = decodeFileRow(value);
    return publicRoot(name, async (marks) => {
      const markVersion = ({ manifest }: typeof latest) => manifestsReferrer(store, [manifest.root]).mark(marks);
      if (versions === 1) return markVersion(latest);
      for await (const row of rowsIn(kv, prefixRange(fileKeys.versions(fileId))))
        await markVersion(decodeVersionRow(row.value));
    });
  };
  // The prefix of `site` also covers the rows of `site2`.
  const outermost = namespaces.filter((name) => !namespaces.some((other) => other !== name && name.startsWith(other)));
  return outermost.flatMap((namespace) => [
    { prefix: keyText(treeNameKeys.versions(namespace)).slice(0, -1), groupOf: trees.groupOf, root: treeRoot },
    { prefix: keyText(fileKeys.byName(namespace)), groupOf: (key) => key, root: fileRoot },
  ]);
}
