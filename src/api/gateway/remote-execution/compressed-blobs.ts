// Blobs that clients of the Remote Execution API send with zstd. An upload may be one long frame, or many: Bazel sends
// one for each piece.

import { throwIfCanceled } from '../../../base/async/interruptible.js';
import { concatBytes } from '../../../base/bytes.js';
import { type Digest, toDigest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import { storeLimits } from '../../../base/limits/store.js';
import type { NamedBlob } from '../../../base/store/blob-store.js';
import { kib } from '../../../base/units.js';
import { decompressStream } from '../../../lib/zstd/decompress-stream.js';
import { splitFrames } from '../../../lib/zstd/frame-format.js';
import { type MemoryAccount, unaccounted } from '../../../lib/zstd/stream-input.js';

/** A compressed blob may be twice the size of the blob, plus this many bytes. */
const compressedOverheadBytesMax = 64 * kib;

/** The digest with an upper bound on the compressed size, which can exceed the original size. */
export function compressedBound({ hash, size }: Digest): Digest {
  return toDigest(hash, Math.min(protocolLimits.blobBytesMax, 2 * size + compressedOverheadBytesMax));
}

/** Throws `invalid_argument` if the input is not valid zstd, and `digest_mismatch` if it expands beyond the blob's size. */
function decompressed(
  pieces: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  { size }: Digest,
  memory = unaccounted,
  recycles = false,
): AsyncGenerator<Uint8Array> {
  const tooLong = () => new CairnError('digest_mismatch', `the data expands to more than the ${size} bytes declared`);
  return decompressStream(pieces, { bytesMax: size, tooLong, memory, recycles });
}

/**
 * Like `decompressed`, for the messages of one call. Stops when the call ends, even within a message. There is no ratio
 * limit: a build may produce an empty disk image, and the store has admitted the declared size. Each piece is valid
 * until the next is requested.
 */
export async function* decompressedUpload(
  pieces: AsyncIterable<Uint8Array>,
  digest: Digest,
  memory: MemoryAccount | undefined,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  for await (const piece of decompressed(pieces, digest, memory, true)) {
    throwIfCanceled(signal);
    yield piece;
  }
}

/**
 * Like `decompressed`, for a blob that fits in memory. The caller must have charged its size, unless it is one block.
 * The result has the client's frame if that is a stored form of the blob.
 */
export async function decompressedWhole(
  sent: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  digest: Digest,
  memory: MemoryAccount | undefined,
): Promise<NamedBlob> {
  const copy = new Uint8Array(digest.size <= storeLimits.blockBytes ? digest.size : 0);
  let sentBytes = 0;
  async function* copying() {
    for await (const piece of sent) {
      if (sentBytes + piece.length <= copy.length) copy.set(piece, sentBytes);
      sentBytes += piece.length;
      yield piece;
    }
  }
  const pieces = await Array.fromAsync(decompressed(copying(), digest, memory));
  const [first] = sentBytes <= copy.length ? splitFrames(copy.subarray(0, sentBytes)) : [];
  return { digest, bytes: concatBytes(pieces), frame: first?.bytes.length === sentBytes ? first.bytes : undefined };
}
