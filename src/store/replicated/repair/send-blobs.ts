// Pushes local blobs to their replicas.

import { allDone } from '../../../base/async/all-done.js';
import { throwIfCanceled } from '../../../base/async/interruptible.js';
import type { Semaphore } from '../../../base/async/semaphore.js';
import type { BlobHash } from '../../../base/digest.js';
import { blobPieces } from '../../../base/store/blob-pieces.js';
import type { BlobHandle, BlobStore, Collectable } from '../../../base/store/blob-store.js';

export interface SendBlobsDeps {
  readonly local: Pick<BlobStore, 'stat' | 'open'>;
  readonly replicated: Pick<BlobStore, 'write'>;
  readonly transfers: Semaphore;
}

/** Resolves when each blob is on a quorum, or no longer exists locally. */
export async function sendBlobs(
  deps: SendBlobsDeps,
  hashes: readonly BlobHash[],
  signal: AbortSignal | undefined,
): Promise<void> {
  let hasFailed = false;
  const send = async (hash: BlobHash) => {
    throwIfCanceled(signal);
    if (hasFailed) return;
    try {
      await sendBlob(deps, hash, signal);
    } catch (error) {
      hasFailed = true;
      throw error;
    }
  };
  await allDone<unknown[]>(hashes.map((hash) => deps.transfers.run(() => send(hash))));
}

async function sendBlob(
  { local, replicated }: SendBlobsDeps,
  hash: BlobHash,
  signal: AbortSignal | undefined,
): Promise<void> {
  const copy = await openCopy(local, hash);
  if (copy === undefined) return;
  const { handle, collectable } = copy;
  try {
    await replicated.write(blobPieces(handle), { expect: handle.digest, collectable, signal });
  } finally {
    await handle.close();
  }
}

interface OpenCopy {
  readonly handle: BlobHandle;
  readonly collectable: Collectable | undefined;
}

/** Opens a blob for copying, with its collectable flag. Undefined if it is missing. The caller closes the handle. */
export async function openCopy(store: Pick<BlobStore, 'stat' | 'open'>, hash: BlobHash): Promise<OpenCopy | undefined> {
  const [standalone] = await store.stat([hash], { intent: 'keep' });
  const [whole] = standalone === undefined ? await store.stat([hash], { withoutChunks: true }) : [standalone];
  const handle = await store.open(hash);
  return handle && { handle, collectable: whole === undefined ? 'chunk' : standalone === undefined || undefined };
}
