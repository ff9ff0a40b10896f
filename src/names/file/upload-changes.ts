// The upload of a file that keeps stored chunks. Those go into the new manifest as they are, and only the bytes between
// them are cut and hashed. A hash of the chunks' hashes takes the place of a checksum of the bytes.

import { createHash } from 'node:crypto';
import { throwIfCanceled } from '../../base/async/interruptible.js';
import type { Digest } from '../../base/digest.js';
import { damagedContent } from '../../base/errors.js';
import { blobPieces } from '../../base/store/blob-pieces.js';
import type { BlobHandle, BlobStore } from '../../base/store/blob-store.js';
import { type Chunk, formatChunkId } from '../../format/chunk/chunk.js';
import { openChunk } from '../../format/chunk/read-chunks.js';
import { ChunkWriter, type ChunkWriterDeps } from './chunk-writer.js';
import type { StoredFile } from './file-info.js';
import { checkContentType, checkFileName } from './file-name.js';
import type { NamedFiles } from './named-files.js';
import type { UploadOptions } from './pending-version.js';

/** The next bytes of a file, or at least one stored chunk that has them. */
export type FilePiece = Uint8Array | readonly Chunk[];

interface UploadChangesDeps extends Pick<ChunkWriterDeps, 'budget'> {
  readonly files: Pick<NamedFiles, 'chunking' | 'beginVersion'>;
  readonly store: BlobStore;
}

/**
 * Like `uploadFile`, for content of which some chunks are stored already. Throws `digest_mismatch` unless `chunksDigest` has
 * the file's size, and the hash of its chunks' hashes.
 */
export async function uploadChanges(
  { store, files, budget }: UploadChangesDeps,
  name: string,
  pieces: AsyncIterable<FilePiece>,
  chunksDigest: Digest,
  options: UploadOptions & { readonly expectedSha256?: undefined },
): Promise<StoredFile> {
  checkFileName(name);
  checkContentType(options.contentType);
  const { chunking } = files;
  const sink = files.beginVersion(name, options);
  let writer = new ChunkWriter({ sink, chunking, budget });
  let hasReused = false;
  try {
    await sink.check(0);
    for await (const piece of pieces) {
      if (piece instanceof Uint8Array) {
        await writer.take(piece);
        continue;
      }
      await sink.write(await writer.finish());
      await writer.close();
      writer = new ChunkWriter({ sink, chunking, budget });
      await sink.reuse(piece);
      if (!hasReused) await checkListedSha256(store, piece[0]!);
      hasReused = true;
    }
    const last = await writer.finish();
    throwIfCanceled(options.signal);
    return await sink.commit(last, chunksDigest);
  } finally {
    await writer.close();
    await sink.close();
  }
}

/** A spot check. A client that builds manifests may get all their SHA-256 values wrong, which later versions would inherit. */
async function checkListedSha256(store: BlobStore, chunk: Chunk): Promise<void> {
  if (!(await sha256Of(await openChunk(store, chunk))).equals(chunk.sha256)) {
    throw damagedContent(`chunk ${formatChunkId(chunk.digest)} does not have its listed SHA-256`);
  }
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
