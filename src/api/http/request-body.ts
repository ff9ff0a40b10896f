// The bytes of a request's body, and the ways it may not be what it should: cut off, stalled, too long, not the blob it
// was announced as. Reading ends with an error in each of these cases and never with a silent end, since a store takes
// the end of its source for the end of the blob.

import type { BlobHash } from '../../base/digest.js';
import { formatHash, hashesEqual } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { createHasher } from '../../lib/blake3/hasher.js';
import type { Exchange } from './exchange.js';

/** What `content-length` says; undefined when the client does not know yet. `too_large` beyond the largest blob. */
export function declaredBytes(exchange: Exchange): number | undefined {
  const text = exchange.header('content-length');
  if (text === undefined) return undefined;
  const bytes = Number(text);
  if (bytes > limits.blobBytesMax) {
    throw new CairnError('too_large', `a blob has at most ${limits.blobBytesMax} bytes, not ${text}`);
  }
  return bytes;
}

/** The body, as it comes, with no longer silence than this. Tells a client that waits for `100 Continue` to begin. */
export async function* readBody(
  exchange: Exchange,
  silentMillisecondsMax: number = exchange.silentMillisecondsMax,
): AsyncGenerator<Uint8Array> {
  const { request, response } = exchange;
  if (exchange.expectsContinue) response.writeContinue();
  let received = 0;
  for (;;) {
    // The request's own iterator costs more than a small body does.
    const piece: Uint8Array | null = request.destroyed ? null : request.read();
    if (piece !== null) {
      received += piece.length;
      exchange.bytesIn += piece.length;
      if (received > limits.blobBytesMax) {
        throw new CairnError('too_large', `a blob has at most ${limits.blobBytesMax} bytes`);
      }
      yield piece;
    } else if (request.readableEnded) return;
    else if (request.destroyed) throw new CairnError('canceled', 'the upload broke off');
    else if (request.complete) return;
    else await change(exchange, silentMillisecondsMax);
  }
}

/** Resolves when there is something to read, or nothing will come any more. `timeout` after too long a silence. */
function change({ request, clock }: Exchange, silentMillisecondsMax: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const end = (settle: () => void) => () => {
      cancelTimeout();
      request.off('readable', goOn).off('close', goOn);
      settle();
    };
    const goOn = end(resolve);
    const cancelTimeout = clock.after(
      silentMillisecondsMax,
      end(() => reject(new CairnError('timeout', 'the upload stalled'))),
    );
    request.on('readable', goOn).on('close', goOn);
  });
}

/** Passes through a body that must be this blob. Fails with `digest_mismatch`, and never just ends, when it is not. */
export async function* verifiedBody(
  body: AsyncIterable<Uint8Array>,
  hash: BlobHash,
  size: number,
): AsyncGenerator<Uint8Array> {
  const hasher = createHasher();
  let received = 0;
  let ended = false;
  try {
    for await (const piece of body) {
      received += piece.length;
      if (received > size) {
        throw new CairnError('digest_mismatch', `the blob has ${size} bytes, and more were sent`);
      }
      hasher.update(piece);
      yield piece;
    }
    ended = true;
  } finally {
    if (!ended) hasher.discard();
  }
  const actual = hasher.digest();
  if (!hashesEqual(actual.hash, hash)) {
    throw new CairnError('digest_mismatch', `the bytes are ${formatHash(actual.hash)}, not ${formatHash(hash)}`);
  }
}

/** Reads a body to its end, for the sake of the checks that reading makes. */
export async function consume(body: AsyncIterable<Uint8Array>): Promise<void> {
  for await (const _piece of body);
}
