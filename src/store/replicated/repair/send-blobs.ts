// Sends blobs that this node has to where they belong.

import { allDone } from '../../../base/async/all-done.js';
import { refuseWhenCanceled } from '../../../base/async/interruptible.js';
import type { Semaphore } from '../../../base/async/semaphore.js';
import { blobPieces } from '../../../base/blob-pieces.js';
import type { BlobHandle, BlobStore } from '../../../base/blob-store.js';
import type { BlobHash } from '../../../base/digest.js';

export interface SendBlobsDeps {
  /** This node's own store. */
  readonly own: Pick<BlobStore, 'stat' | 'open'>;
  /** The store of the whole cluster. */
  readonly replicated: Pick<BlobStore, 'write'>;
  /** As `CopyBlobsParts.places`. */
  readonly places: Semaphore;
}

/** Resolves when a majority of each blob's replicas has it, or when it is here no more. */
export async function sendBlobs(
  deps: SendBlobsDeps,
  hashes: readonly BlobHash[],
  signal: AbortSignal | undefined,
): Promise<void> {
  let hasFailed = false;
  const send = async (hash: BlobHash) => {
    refuseWhenCanceled(signal);
    if (hasFailed) return;
    try {
      await sendBlob(deps, hash, signal);
    } catch (error) {
      hasFailed = true;
      throw error;
    }
  };
  await allDone<unknown[]>(hashes.map((hash) => deps.places.run(() => send(hash))));
}

async function sendBlob(
  { own, replicated }: SendBlobsDeps,
  hash: BlobHash,
  signal: AbortSignal | undefined,
): Promise<void> {
  const copy = await openCopy(own, hash);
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
  /** The blob is only kept as a part of something else. */
  readonly collectable: true | undefined;
}

/** Undefined when the store has no copy. The caller closes the handle. */
export async function openCopy(store: Pick<BlobStore, 'stat' | 'open'>, hash: BlobHash): Promise<OpenCopy | undefined> {
  const [[kept], handle] = await Promise.all([store.stat([hash], { intent: 'keep' }), store.open(hash)]);
  return handle && { handle, collectable: kept === undefined ? true : undefined };
}
