// Finds the chunks that a backup or a move can leave out: those that exist only because the server has cut them from
// blobs. Those blobs are copied whole, and the destination cuts them itself.

import type { BlobStore } from '../base/blob-store.js';
import type { BlobHash } from '../base/digest.js';
import type { KvStore } from '../meta/kv.js';
import type { DataKinds } from '../store/gc/data-kind.js';
import { HashSet } from '../store/gc/hash-set.js';
import { findReachable } from './reachable-set.js';

export interface RedundantChunksDeps {
  readonly kinds: DataKinds;
  readonly store: Pick<BlobStore, 'open'>;
  /** The server's metadata, which has the claims of the chunks. */
  readonly serverKv: Pick<KvStore, 'get' | 'range'>;
  /** The rows and the key records that are being copied. */
  readonly kv: Pick<KvStore, 'get' | 'range'>;
  keyRecords(): AsyncIterable<{ readonly value: Uint8Array }>;
  collectableBlobs(): AsyncIterable<{ readonly hash: BlobHash }>;
}

export async function findRedundantChunks(deps: RedundantChunksDeps): Promise<Pick<HashSet, 'has' | 'size'>> {
  const { kinds, store } = deps;
  const redundant = new HashSet();
  let isComplete = true;
  const reachableFrom = (kv: RedundantChunksDeps['kv'], isDerived: boolean) =>
    findReachable({
      store,
      kv,
      present: { has: () => true },
      kinds: { roots: (from) => kinds.roots(from, (kind) => (kind.isDerived === true) === isDerived) },
      onIncomplete() {
        isComplete &&= isDerived;
      },
    });
  const claimed = await reachableFrom(deps.serverKv, true);
  if (claimed.size === 0) return redundant;
  const needed = await reachableFrom(deps.kv, false);
  // An unreadable root may reference any blob.
  if (!isComplete) return redundant;
  for await (const { value } of deps.keyRecords()) {
    const blob = kinds.referenceIn(value);
    if (blob !== undefined) needed.add(blob);
  }
  for await (const { hash } of deps.collectableBlobs()) if (claimed.has(hash) && !needed.has(hash)) redundant.add(hash);
  return redundant;
}

export async function* except<Blob extends { readonly hash: BlobHash }>(
  blobs: AsyncIterable<Blob>,
  left: Pick<HashSet, 'has'>,
): AsyncGenerator<Blob> {
  for await (const blob of blobs) if (!left.has(blob.hash)) yield blob;
}
