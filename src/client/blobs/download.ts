// A blob, or a range of one, from the server. If the connection breaks, the download goes on where the
// last byte arrived. A whole blob is hashed on the way, and its last piece is withheld until the digest
// is right, so a caller that has seen the end has the blob. Of a range only the length is checked: the
// server checks its bytes against their checksums, and only a slice ties them to the digest.

import { type Digest, formatHash, hashesEqual } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { ByteRange } from '../../base/range.js';
import type { HashEngine } from '../../lib/blake3/hash-engine.js';
import type { BlobConnection } from '../transport/blob-connection.js';
import { isBrokenConnection, toCairnError } from '../transport/error-codes.js';

/** The range's bytes in order, in pieces as the server sends them. Throws `corrupt` if they are not those of the digest. */
export async function* download(
  read: BlobConnection['read'],
  engine: HashEngine,
  digest: Digest,
  range: ByteRange,
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array> {
  const pieces = resumed(read, digest, range, signal);
  const whole = range.start === 0 && range.end === digest.size;
  if (!whole) {
    yield* pieces;
    return;
  }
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
      throw new CairnError('corrupt', `the server sent other bytes than ${formatHash(digest.hash)}`);
    }
    if (withheld !== undefined) yield withheld;
  } finally {
    if (!ended) hasher.discard();
  }
}

/** Reads the range, and goes on where the last byte arrived when the connection breaks. */
export async function* resumed(
  read: BlobConnection['read'],
  digest: Digest,
  range: ByteRange,
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array> {
  let at = range.start;
  let isAnswered = false;
  // At least one answer is needed: even for an empty range, the server must say whether the blob is there.
  while (at < range.end || (range.start === range.end && !isAnswered)) {
    const begun = at;
    try {
      for await (const piece of read(digest, { start: at, end: range.end }, signal)) {
        if (piece.length > range.end - at) throw new CairnError('corrupt', 'the server sent more bytes than asked for');
        at += piece.length;
        yield piece;
      }
      isAnswered = true;
      if (at < range.end) throw new CairnError('corrupt', `the server sent ${range.end - at} bytes too few`);
    } catch (error) {
      const failure = toCairnError(error, signal);
      // A call that brought nothing has been repeated already.
      if (!isBrokenConnection(failure) || at === begun) throw failure;
    }
  }
}
