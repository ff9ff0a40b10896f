// Keeps the deletion of a blob from destroying data in a write-once namespace. A check scans all cache keys, and for a
// forced deletion all GC roots, so it covers the names that existed when it began.

import { type BlobHash, formatHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { KvStore } from '../../meta/kv.js';
import { HashSet } from '../../store/gc/hash-set.js';
import { CallbackMarks } from '../../store/gc/marks.js';
import type { Referrer, RootKind } from '../../store/gc/root.js';
import { rootRows } from '../../store/gc/root-rows.js';
import { nameOfKey } from '../cache-key/cache-key.js';
import type { Namespaces } from '../cache-key/namespaces.js';

export interface WriteOnceBlobsDeps {
  readonly kv: Pick<KvStore, 'range'>;
  readonly kinds: readonly RootKind[];
  /** Undefined for a store without key records. */
  readonly keys: Pick<Namespaces, 'find' | 'blobsOf'>;
  /** Yields each blob that is stored as chunks, with the referrer of those. */
  chunked(): AsyncIterable<{ readonly blob: BlobHash; readonly chunks: Referrer }>;
  isWriteOnce(name: string): boolean;
}

/** Throws `permission_denied` if write-once data needs one of the blobs, or is too damaged to rule that out. */
export async function refuseWriteOnce(
  deps: WriteOnceBlobsDeps,
  hashes: readonly BlobHash[],
  force: boolean,
): Promise<void> {
  const { keys, isWriteOnce } = deps;
  const needed = new HashSet();
  for (const key of await keys.find((name) => isWriteOnce(nameOfKey(name)))) {
    // The outputs of an action result need no force, but without one the key misses, and takes another value.
    const [value, ...outputs] = await keys.blobsOf(key);
    for (const { hash } of outputs) needed.add(hash);
    if (force) needed.add(value!.hash);
  }
  const isComplete = !force || (await markRoots(deps, needed));
  const found = hashes.find((hash) => needed.has(hash));
  if (found === undefined && isComplete) return;
  throw new CairnError(
    'permission_denied',
    found === undefined
      ? 'data in a write-once namespace is damaged and may need any blob, so only an admin can force a deletion'
      : `${formatHash(found)} belongs to data in a write-once namespace, where only an admin can delete`,
  );
}

/** Returns false if a root is unreadable. */
async function markRoots({ kv, kinds, chunked, isWriteOnce }: WriteOnceBlobsDeps, needed: HashSet): Promise<boolean> {
  const marks = new CallbackMarks((hash) => needed.add(hash));
  for (const kind of kinds) {
    if (kind.holder === undefined) continue;
    for await (const rows of rootRows(kv, kind.prefix)) {
      for (const row of rows) {
        const holder = kind.holder(row);
        // Numbered files are in no namespace.
        if (holder.kind === 'blocks' || !isWriteOnce(await holder.name())) continue;
        for (const root of [kind.root(row), holder.otherRoots?.(kv)])
          if (root !== undefined && !(await root.mark(marks))) return false;
      }
    }
  }
  for await (const { blob, chunks } of chunked()) if (needed.has(blob) && !(await chunks.mark(marks))) return false;
  return true;
}
