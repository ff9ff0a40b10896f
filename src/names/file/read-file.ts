// Reads a range of a file from its chunks, with one piece of read-ahead. A piece never spans chunks. A chunk that is
// missing or does not match the manifest fails the read with `corrupt`, and never yields wrong bytes.

import type { ByteBudget } from '../../base/async/byte-budget.js';
import { throwIfCanceled } from '../../base/async/interruptible.js';
import type { Clock } from '../../base/clock.js';
import { memoryLimits } from '../../base/limits/memory.js';
import { storeLimits } from '../../base/limits/store.js';
import { PieceSize } from '../../base/memory/piece-size.js';
import { BufferPair } from '../../base/node/buffer-pair.js';
import { BufferScope } from '../../base/node/buffer-scope.js';
import type { ByteRange } from '../../base/range.js';
import type { BlobHandle, BlobStore, Prefetch } from '../../base/store/blob-store.js';
import { type LocatedChunk, locateChunks } from '../../format/chunk/locate-chunks.js';
import type { Manifest } from '../../format/chunk/manifest-builder.js';
import { ManifestReader } from '../../format/chunk/manifest-reader.js';
import { openChunk, type ReadPiece, readChunk, readPlain } from '../../format/chunk/read-chunks.js';
import { type CutPiece, ReadAheadPiece } from './read-ahead-piece.js';

/** A longer range decodes its manifest's nodes one by one, which costs little beside so many bytes. */
const locatedRangeBytesMax = 8 * storeLimits.readBytesMax;

export interface ReadFileDeps {
  readonly store: Pick<BlobStore, 'open' | 'prefetch'>;
  readonly manifest: Manifest;
  /** Must be within the file. */
  readonly range: ByteRange;
  readonly signal?: AbortSignal | undefined;
  /** Charged for pieces that are larger than the first. */
  readonly budget: ByteBudget;
  readonly clock: Clock;
  /** Alternates between two buffers, so a piece is valid only until the next is requested. */
  readonly recycles?: true | undefined;
  /** Replaces `BlobHandle.read`, to get each piece in an encoded form. */
  readonly readPiece?: ReadPiece | undefined;
}

/** Pieces usually start at 64 KiB and grow to 1 MiB if the budget allows. The caller owns them unless `recycles` is set. */
export function readFile(deps: ReadFileDeps): AsyncGenerator<Uint8Array> {
  const { chunkCount, bytes } = deps.manifest;
  return chunkCount === 1 && bytes <= memoryLimits.firstReadBytes ? readOnlyPiece(deps) : readPieces(deps);
}

/** The fast path for a small file, which has nothing to read ahead. */
async function* readOnlyPiece(deps: ReadFileDeps): AsyncGenerator<Uint8Array> {
  const { store, manifest, range, signal, readPiece = readPlain } = deps;
  for await (const chunk of new ManifestReader(store, manifest).chunksIn(range)) {
    throwIfCanceled(signal);
    yield await readChunk(store, chunk, range, readPiece);
  }
}

async function* readPieces(deps: ReadFileDeps): AsyncGenerator<Uint8Array> {
  const size = new PieceSize(deps.budget);
  // A reader of columns wants all of its range. A video player abandons its long ones, which would waste large pieces.
  const isLong = deps.range.end - deps.range.start > storeLimits.readBytesMax;
  if (isLong && deps.recycles && !deps.readPiece && isRandomRead(deps.range)) size.startLarge();
  const scope = new BufferScope();
  const buffers = deps.recycles && new BufferPair(scope);
  const prefetch = prefetchOf(deps);
  const pieces = cutPieces(deps, size, buffers, prefetch);
  const onStalled = () => {
    size.shrink();
    buffers?.forget();
  };
  const readAhead = () => new ReadAheadPiece(pieces, deps.clock, onStalled);
  let ahead = readAhead();
  let isComplete = false;
  try {
    for (let piece = await ahead.take(); piece !== undefined; piece = await ahead.take()) {
      size.taken(piece.length);
      ahead = readAhead();
      yield piece;
    }
    isComplete = true;
  } finally {
    prefetch?.close();
    await ahead.drop();
    await pieces.return(undefined);
    size.giveBack();
    scope.end(isComplete);
  }
}

export function prefetchOf({
  store,
  manifest,
  range,
}: Pick<ReadFileDeps, 'store' | 'manifest' | 'range'>): Prefetch | undefined {
  const isShort = manifest.bytes <= storeLimits.readBytesMax || range.end - range.start <= memoryLimits.firstReadBytes;
  return isShort ? undefined : store.prefetch?.(range, new ManifestReader(store, manifest).chunksIn(range));
}

async function* cutPieces(
  deps: ReadFileDeps,
  size: PieceSize,
  buffers: BufferPair | undefined,
  prefetch: Prefetch | undefined,
): AsyncGenerator<CutPiece> {
  const { store, range, signal, readPiece = readPlain } = deps;
  // Opening the first chunk already reads from it.
  if (prefetch) await prefetch.advance({ start: range.start, end: range.start + 1 });
  for await (const { chunk, handle } of openChunks(store, chunksOf(deps))) {
    const end = Math.min(chunk.digest.size, range.end - chunk.offset);
    for (let start = Math.max(0, range.start - chunk.offset); start < end;) {
      throwIfCanceled(signal);
      // Align pieces to the blob's blocks, so that no block is read twice.
      const aligned = start + size.bytes - ((start + size.bytes) % storeLimits.blockBytes);
      const piece = { start, end: Math.min(aligned, end) };
      if (prefetch) await prefetch.advance({ start: chunk.offset + piece.start, end: chunk.offset + piece.end });
      const bytes = await readPiece(handle, piece, buffers?.scratchFor(piece, chunk.digest.size));
      yield { bytes, again: () => readChunk(store, chunk, piece, readPiece) };
      start = piece.end;
      size.grow();
    }
  }
}

function isRandomRead({ start, end }: ByteRange): boolean {
  return start > 0 && end - start <= locatedRangeBytesMax;
}

async function* chunksOf({ store, manifest, range }: ReadFileDeps): AsyncGenerator<LocatedChunk> {
  const located = isRandomRead(range) ? await locateChunks(store, manifest, range) : undefined;
  yield* located ?? new ManifestReader(store, manifest).chunksIn(range);
}

interface OpenedChunk {
  readonly chunk: LocatedChunk;
  readonly handle: BlobHandle;
}

/** Opens the next chunk while the caller reads the current one. Closes each chunk after use. */
async function* openChunks(
  store: Pick<BlobStore, 'open'>,
  chunks: AsyncGenerator<LocatedChunk>,
): AsyncGenerator<OpenedChunk> {
  const openNext = async (): Promise<OpenedChunk | undefined> => {
    const { value: chunk, done } = await chunks.next();
    return done ? undefined : { chunk, handle: await openChunk(store, chunk) };
  };
  let next = openNext();
  try {
    for (let opened = await next; opened !== undefined; opened = await next) {
      next = openNext();
      // If the caller stops early, the error of the prefetched chunk is ignored.
      next.catch(() => {});
      try {
        yield opened;
      } finally {
        await opened.handle.close();
      }
    }
  } finally {
    const unused = await next.catch(() => undefined);
    await unused?.handle.close();
    await chunks.return(undefined);
  }
}
