// Blobs that clients of the Remote Execution API send with zstd. An upload may be one long frame, or many: Bazel sends
// one for each piece.

import { throwIfCanceled } from '../../../base/async/interruptible.js';
import { concatBytes } from '../../../base/bytes.js';
import { type Digest, toDigest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import { decompressStream } from '../../../lib/zstd/decompress-stream.js';
import { type MemoryAccount, unaccounted } from '../../../lib/zstd/stream-input.js';
import { expandsTooMuch } from '../../flow/expansion.js';

/** The digest with an upper bound on the compressed size, which can exceed the original size. */
export function compressedBound({ hash, size }: Digest): Digest {
  return toDigest(hash, Math.min(limits.blobBytesMax, 2 * size + limits.compressedOverheadBytesMax));
}

/** Throws `invalid_argument` if the input is not valid zstd, and `digest_mismatch` if it expands beyond the blob's size. */
function decompressed(
  pieces: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  { size }: Digest,
  memory = unaccounted,
): AsyncGenerator<Uint8Array> {
  const tooLong = () => new CairnError('digest_mismatch', `the data expands to more than the ${size} bytes declared`);
  return decompressStream(pieces, { bytesMax: size, tooLong, memory });
}

/**
 * Like `decompressed`, for the messages of one call. Stops when the call ends, even within a message. Above the ratio
 * limit it throws `failed_precondition`, which Bazel does not retry.
 */
export async function* decompressedUpload(
  pieces: AsyncIterable<Uint8Array>,
  digest: Digest,
  memory: MemoryAccount | undefined,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  let [inputBytes, contentBytes] = [0, 0];
  async function* counted() {
    for await (const piece of pieces) {
      inputBytes += piece.length;
      yield piece;
    }
  }
  for await (const piece of decompressed(counted(), digest, memory)) {
    throwIfCanceled(signal);
    contentBytes += piece.length;
    if (expandsTooMuch(inputBytes, contentBytes)) {
      throw new CairnError(
        'failed_precondition',
        'the blob exceeds the maximum compression ratio: send it uncompressed',
      );
    }
    yield piece;
  }
}

/** Like `decompressed`, for a blob in a batch. The caller must have charged its size. */
export async function decompressedWhole(
  bytes: Uint8Array,
  digest: Digest,
  memory: MemoryAccount | undefined,
): Promise<Uint8Array> {
  const pieces: Uint8Array[] = [];
  for await (const piece of decompressed([bytes], digest, memory)) pieces.push(piece);
  return concatBytes(pieces);
}
