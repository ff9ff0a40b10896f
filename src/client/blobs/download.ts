// Downloads a blob or a range, resuming after the last received byte if the connection breaks. A whole blob is hashed
// as it arrives, and its last piece is withheld until the digest matches. For a range only the length is checked: the
// server verifies its checksums, but only a slice ties a range to the digest.

import { type Digest, formatHash, hashesEqual } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { ByteRange } from '../../base/range.js';
import type { HashEngine } from '../../lib/blake3/hash-engine.js';
import type { BlobConnection } from '../transport/blob-connection.js';
import { isBrokenConnection, toCairnError } from '../transport/error-codes.js';

export function download(
  read: BlobConnection['read'],
  engine: HashEngine,
  digest: Digest,
  range: ByteRange,
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array> {
  const pieces = resumed(read, digest, range, signal);
  const whole = range.start === 0 && range.end === digest.size;
  return whole ? verifiedWhole(pieces, engine, digest) : pieces;
}

/** Passes the pieces on, but throws `corrupt` instead of the last one unless they match the digest. */
export async function* verifiedWhole(
  pieces: AsyncIterable<Uint8Array>,
  engine: HashEngine,
  digest: Digest,
): AsyncGenerator<Uint8Array> {
  const hasher = engine.createHasher();
  let ended = false;
  try {
    let withheld: Uint8Array | undefined;
    for await (const piece of pieces) {
      hasher.update(piece);
      if (withheld !== undefined) yield withheld;
      withheld = piece;
    }
    ended = true;
    if (!hashesEqual(hasher.digest().hash, digest.hash)) {
      throw new CairnError('corrupt', `the data from the server does not match ${formatHash(digest.hash)}`);
    }
    if (withheld !== undefined) yield withheld;
  } finally {
    if (!ended) hasher.discard();
  }
}

/** Reads the range, resuming after the last received byte if the connection breaks. */
export async function* resumed(
  read: BlobConnection['read'],
  digest: Digest,
  range: ByteRange,
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array> {
  let at = range.start;
  let hasResponse = false;
  // Even an empty range needs one response, to confirm that the blob exists.
  while (at < range.end || (range.start === range.end && !hasResponse)) {
    const begun = at;
    try {
      for await (const piece of read(digest, { start: at, end: range.end }, signal)) {
        if (piece.length > range.end - at) throw new CairnError('corrupt', 'the server sent more bytes than requested');
        at += piece.length;
        yield piece;
      }
      hasResponse = true;
      if (at < range.end) throw new CairnError('corrupt', `the server sent ${range.end - at} bytes too few`);
    } catch (error) {
      const failure = toCairnError(error, signal);
      // The transport has already retried a call that delivered no bytes.
      if (!isBrokenConnection(failure) || at === begun) throw failure;
    }
  }
}
