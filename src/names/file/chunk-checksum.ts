// The SHA-256 of a stored chunk, which a manifest lists but which the server has not always computed itself.

import { createHash } from 'node:crypto';
import { blobPieces } from '../../base/store/blob-pieces.js';
import type { BlobHandle, BlobStore } from '../../base/store/blob-store.js';
import type { Chunk } from '../../format/chunk/chunk.js';
import { openChunk } from '../../format/chunk/read-chunks.js';

/** Chunks that one call reads concurrently, which hides the latency of a bucket or of another node. */
export const chunkReadsConcurrencyMax = 4;

/** Reads the chunk. Throws `corrupt` if it is missing or damaged. */
export async function hasListedSha256(store: BlobStore, chunk: Chunk): Promise<boolean> {
  return (await sha256Of(await openChunk(store, chunk))).equals(chunk.sha256);
}

/** Closes the handle. */
export async function sha256Of(handle: BlobHandle): Promise<Buffer> {
  const sha256 = createHash('sha256');
  try {
    for await (const piece of blobPieces(handle)) sha256.update(piece);
  } finally {
    await handle.close();
  }
  return sha256.digest();
}
