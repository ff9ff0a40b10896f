// Ranges of blobs as slices, which prove that the bytes are those of the digest. So neither the server
// nor anybody on the way has to be trusted. docs/FORMATS.md describes slices.

import { type Digest, formatHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { ByteRange } from '../../base/range.js';
import { SliceDecoder } from '../../lib/blake3/slice/slice-decoder.js';
import { SubtreeHasher } from '../../lib/blake3/slice/subtree-hasher.js';
import type { BlobConnection } from '../transport/blob-connection.js';
import { toCairnError } from '../transport/error-codes.js';
import { resumed } from './download.js';

type ReadSlice = BlobConnection['readSlice'];

/** The range's bytes, each group as soon as it is proven. Throws `corrupt` at the first that is wrong. */
export function provenRange(
  readSlice: ReadSlice,
  digest: Digest,
  range: ByteRange,
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array> {
  async function* read(...asked: Parameters<ReadSlice>): AsyncGenerator<Uint8Array> {
    const [, part] = asked;
    const decoder = new SliceDecoder(await SubtreeHasher.load(), digest.hash, part);
    for await (const piece of readSlice(...asked)) {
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

/** The slice itself, in pieces that have been checked. */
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

/** As elsewhere, a blob of another size counts as missing. */
function checkSize({ claimedSize }: SliceDecoder, { hash, size }: Digest): void {
  if (claimedSize === size) return;
  throw new CairnError('not_found', `there is no blob ${formatHash(hash)} of ${size} bytes`);
}
