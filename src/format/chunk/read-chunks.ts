// Reads a byte range from the chunks that overlap it, for files and for blobs that are stored as chunks. A chunk that is
// missing or has another size than its manifest states fails the read with `corrupt`.

import { allDone } from '../../base/async/all-done.js';
import { joinInto } from '../../base/bytes.js';
import { lostContent } from '../../base/errors.js';
import { scratchBytes } from '../../base/node/buffer-pair.js';
import { withBuffers } from '../../base/node/buffer-scope.js';
import type { ByteRange } from '../../base/range.js';
import type { BlobHandle, BlobStore } from '../../base/store/blob-store.js';
import { formatChunkId } from './chunk.js';
import type { LocatedChunk } from './locate-chunks.js';

type Store = Pick<BlobStore, 'open'>;

/** Reads a range of an open chunk, plain or in an encoded form. */
export type ReadPiece = (chunk: BlobHandle, range: ByteRange, scratch?: Uint8Array) => Promise<Uint8Array>;

export const readPlain: ReadPiece = (chunk, range, scratch) => chunk.read(range, scratch);

/** Like `BlobHandle.read`. It reads the chunks concurrently. */
export function readChunks(
  store: Store,
  chunks: readonly LocatedChunk[],
  range: ByteRange,
  scratch?: Uint8Array,
): Promise<Uint8Array> {
  if (chunks.length === 1) return readChunk(store, chunks[0]!, partOf(chunks[0]!, range), readPlain, scratch);
  return joinChunks(store, chunks, range, readPlain, scratch);
}

/**
 * A synchronous `readChunks`. Undefined if the caller must use that function. Chunks meet at the edges of their blocks, so their
 * parts arrive side by side in `scratch`, which needs `rangeScratchBytes`.
 */
export function readChunksNow(
  store: Pick<BlobStore, 'readRangeNow'>,
  chunks: readonly LocatedChunk[],
  range: ByteRange,
  scratch: Uint8Array,
): Uint8Array | undefined {
  let end = 0;
  for (const chunk of chunks) {
    const part = store.readRangeNow?.(chunk.digest, partOf(chunk, range), end === 0 ? scratch : scratch.subarray(end));
    if (part === undefined || chunks.length === 1) return part;
    end = part.byteOffset + part.length - scratch.byteOffset;
  }
  return scratch.subarray(end - (range.end - range.start), end);
}

/** Concatenates what `read` returns for the part of each chunk that is in the range. */
export function joinChunks(
  store: Store,
  chunks: readonly LocatedChunk[],
  range: ByteRange,
  read: ReadPiece,
  scratch?: Uint8Array,
): Promise<Uint8Array> {
  return withBuffers(async (buffers) => {
    const reads = chunks.map((chunk) => {
      const part = partOf(chunk, range);
      return readChunk(store, chunk, part, read, buffers.take(scratchBytes(part, chunk.digest.size)));
    });
    return joinInto(scratch, await allDone<Uint8Array[]>(reads));
  });
}

function partOf({ digest, offset }: LocatedChunk, { start, end }: ByteRange): ByteRange {
  return { start: Math.max(0, start - offset), end: Math.min(digest.size, end - offset) };
}

/** `part` is relative to the chunk. */
export async function readChunk(
  store: Store,
  chunk: LocatedChunk,
  part: ByteRange,
  read: ReadPiece,
  scratch?: Uint8Array,
): Promise<Uint8Array> {
  const handle = await openChunk(store, chunk, part);
  try {
    return await read(handle, part, scratch);
  } finally {
    await handle.close();
  }
}

/** `range` is the part of the chunk that the caller will read in one step. */
export async function openChunk(
  store: Store,
  { digest }: Pick<LocatedChunk, 'digest'>,
  range?: ByteRange,
): Promise<BlobHandle> {
  const handle = await store.open(digest.hash, range && { range });
  if (handle !== undefined && handle.digest.size === digest.size) return handle;
  await handle?.close();
  const id = formatChunkId(digest);
  throw lostContent(`chunk ${id} is missing`, { subject: { kind: 'chunk', id } });
}
