// Lists the standalone blobs of a store: those that GC never deletes.

import { yieldTurn } from '../../base/async/interruptible.js';
import type { BlobHash, Digest } from '../../base/digest.js';
import { gcLimits } from '../../base/limits/gc.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { HashSet } from './hash-set.js';

/** A page may be empty. */
export async function* standalonePages(
  store: Pick<BlobStore, 'list'>,
  signal?: AbortSignal,
): AsyncGenerator<readonly Digest[]> {
  const limit = gcLimits.gcBatchCountMax;
  for (let after: BlobHash | undefined; ; await yieldTurn(signal)) {
    const page = await store.list({ after, limit });
    // A lookup would tell them apart too, but in a cluster it counts as relying on the blob.
    const collectable = new HashSet();
    for (const { hash } of await store.list({ after, limit, collectableOnly: true })) collectable.add(hash);
    yield page.filter(({ hash }) => !collectable.has(hash));
    if (page.length < limit) return;
    after = page.at(-1)!.hash;
  }
}
