// Verified range reads. A slice proves that its bytes belong to the digest, so neither the server nor any intermediary
// has to be trusted. See docs/reference/formats.md.

import { type Digest, formatHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { ByteRange } from '../../base/range.js';
import { SliceDecoder } from '../../lib/blake3/slice/slice-decoder.js';
import { SubtreeHasher } from '../../lib/blake3/slice/subtree-hasher.js';
import type { BlobConnection } from '../transport/blob-connection.js';
import { toCairnError } from '../transport/error-codes.js';
import { resumed } from './download.js';

type ReadSlice = BlobConnection['readSlice'];

/** Yields each chunk group of the range once it is verified. Throws `corrupt` at the first mismatch. */
export function verifiedRange(
  readSlice: ReadSlice,
  digest: Digest,
  range: ByteRange,
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array> {
  async function* read(...requested: Parameters<ReadSlice>): AsyncGenerator<Uint8Array> {
    const [, part] = requested;
    const decoder = new SliceDecoder(await SubtreeHasher.load(), digest.hash, part);
    for await (const piece of readSlice(...requested)) {
      for (const proven of decoder.push(piece)) {
        checkSize(decoder, digest);
        yield proven;
      }
    }
    decoder.end();
    checkSize(decoder, digest);
  }
  return resumed(read, digest, range, signal);
}

/** Yields the encoded slice, checking each piece first. */
export async function* checkedSlice(
  readSlice: ReadSlice,
  digest: Digest,
  range: ByteRange,
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array> {
  const decoder = new SliceDecoder(await SubtreeHasher.load(), digest.hash, range);
  try {
    for await (const piece of readSlice(digest, range, signal)) {
      for (const _ of decoder.push(new Uint8Array(piece))) checkSize(decoder, digest);
      yield piece;
    }
  } catch (error) {
    throw toCairnError(error, signal);
  }
  decoder.end();
  checkSize(decoder, digest);
}

/** A blob with a different size counts as missing. */
function checkSize({ claimedSize }: SliceDecoder, { hash, size }: Digest): void {
  if (claimedSize === size) return;
  throw new CairnError('not_found', `blob ${formatHash(hash)} of ${size} bytes not found`);
}
