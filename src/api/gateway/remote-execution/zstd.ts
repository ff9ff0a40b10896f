// Zstandard compression of blobs. Node has it from 22.15, and the capabilities report whether it is available. An
// upload may consist of several frames: Bazel sends one per piece.

import type { Transform } from 'node:stream';
import * as zlib from 'node:zlib';
import { type Digest, toDigest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import { refuseExcess } from '../../rpc/blobs/upload.js';

interface Decompressor extends Transform {
  /** The number of input bytes consumed. */
  readonly bytesWritten: number;
}

interface Options {
  readonly params: Readonly<Record<number, number>>;
  readonly maxOutputLength?: number;
}

/** Missing from the types of Node 20. */
interface Zstd {
  createZstdCompress(options: Options): Transform;
  createZstdDecompress(options: Options): Decompressor;
  zstdDecompress(bytes: Uint8Array, options: Options, done: (error: Error | null, whole: Uint8Array) => void): void;
}

const runtime: Partial<Zstd> = zlib as object;

/** `ZSTD_c_compressionLevel` 1, the fastest, because blobs are compressed on every read. */
const compression = { params: { 100: 1 } };
/** `ZSTD_d_windowLogMax`: limits the memory that a sender can make the decompressor allocate. */
const decompression = { params: { 100: limits.zstdWindowLogMax } };

export const hasZstd = runtime.createZstdCompress !== undefined;

export function refuseWithoutZstd(): void {
  if (!hasZstd)
    throw new CairnError('unimplemented', 'Zstandard compression requires Node 22.15 or later on the server');
}

function zstd(): Zstd {
  refuseWithoutZstd();
  return runtime as Zstd;
}

/** The digest with an upper bound on the compressed size, which can exceed the original size. */
export function compressedBound({ hash, size }: Digest): Digest {
  return toDigest(hash, Math.min(limits.blobBytesMax, 2 * size + limits.compressedOverheadBytesMax));
}

export async function* compressed(blocks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const stream = zstd().createZstdCompress(compression);
  const source = blocks[Symbol.asyncIterator]();
  yield* outputOf(stream, source, async () => {
    for (let next = await source.next(); !next.done; next = await source.next()) await give(stream, next.value);
    stream.end();
  });
}

/** Throws `digest_mismatch` if the input is not valid Zstandard or expands beyond the blob's size. */
export async function* decompressed(pieces: AsyncIterable<Uint8Array>, blob: Digest): AsyncGenerator<Uint8Array> {
  const source = pieces[Symbol.asyncIterator]();
  const nextPiece = async (): Promise<Uint8Array | undefined> => (await source.next()).value;
  let bytes = 0;
  let piece = await nextPiece();
  while (piece !== undefined) {
    const stream = zstd().createZstdDecompress(decompression);
    const output = outputOf(stream, source, async () => {
      while (piece !== undefined) {
        const usedBefore = stream.bytesWritten;
        await give(stream, piece);
        const used = stream.bytesWritten - usedBefore;
        if (used < piece.length) {
          // The frame has ended, and another one follows.
          piece = piece.subarray(used);
          return;
        }
        piece = await nextPiece();
      }
      stream.end();
    });
    for await (const decoded of output) {
      bytes += decoded.length;
      refuseExcess(blob, bytes);
      yield decoded;
    }
  }
}

/** Decompresses a small blob that consists of one frame. */
export function decompressedWhole(bytes: Uint8Array, { size }: Digest): Promise<Uint8Array> {
  return new Promise((resolve, reject) => {
    zstd().zstdDecompress(bytes, { ...decompression, maxOutputLength: Math.max(1, size) }, (error, whole) => {
      if (error === null) resolve(whole);
      else reject(notCompressed(error));
    });
  });
}

/** Resolves when the stream has consumed the piece, so that its memory can be reused. */
function give(stream: Transform, piece: Uint8Array): Promise<void> {
  return new Promise((resolve, reject) => {
    stream.write(piece, (error) => (error ? reject(error) : resolve()));
  });
}

/** Yields the stream's output while `feed` writes the source to it. Ending early does not wait for the next input. */
async function* outputOf(
  stream: Transform,
  source: AsyncIterator<Uint8Array>,
  feed: () => Promise<void>,
): AsyncGenerator<Uint8Array> {
  let isOver = false;
  const feeding = feed().catch((error: Error) => stream.destroy(error));
  try {
    yield* stream;
    isOver = true;
    await feeding;
  } catch (error) {
    throw error instanceof CairnError ? error : notCompressed(error);
  } finally {
    stream.destroy();
    if (!isOver) await source.return?.();
  }
}

function notCompressed(cause: unknown): CairnError {
  return new CairnError('digest_mismatch', 'the data is not a valid Zstandard encoding of this blob', { cause });
}
