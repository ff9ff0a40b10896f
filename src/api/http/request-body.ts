// Reads request bodies. A body that is truncated, stalled, revoked, too long or has the wrong hash always ends with an error,
// never silently, because the store takes the end of its source for the end of the blob.

import { concatBytes } from '../../base/bytes.js';
import { type BlobHash, formatHash, hashesEqual } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { callLimits } from '../../base/limits/call.js';
import { memoryLimits } from '../../base/limits/memory.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { freeBuffer } from '../../base/node/buffers.js';
import { createHasher } from '../../lib/blake3/hasher.js';
import type { HeldBytes } from '../flow/held-bytes.js';
import { RunList } from '../flow/run-list.js';
import type { Exchange } from './exchange.js';

/** Returns `content-length`, if present. Throws `too_large` above the maximum blob size. */
export function declaredBytes(exchange: Exchange): number | undefined {
  const text = exchange.header('content-length');
  if (text === undefined) return undefined;
  const bytes = Number(text);
  if (bytes > protocolLimits.blobBytesMax) {
    throw new CairnError(
      'too_large',
      `a blob must not exceed ${protocolLimits.blobBytesMax} bytes; this one has ${text}`,
    );
  }
  return bytes;
}

/** Takes the body if all of its `size` bytes are already in memory, as a small one usually is. */
export function takeBufferedBody(exchange: Exchange, size: number | undefined): Uint8Array | undefined {
  const { request } = exchange;
  if (!size || request.readableLength !== size || request.destroyed) return undefined;
  // The reader that takes over confirms again, and reports a refusal.
  if (exchange.confirm()?.catch(() => {}) !== undefined) return undefined;
  // A revocation from now on leaves the write time to respond.
  exchange.onRevoked = () => {};
  exchange.bytesIn += size;
  return request.read(size);
}

/** Yields the body as it arrives, with an idle timeout. Sends `100 Continue` if the client expects it. */
export async function* readBody(
  exchange: Exchange,
  silentMillisecondsMax: number = exchange.silentMillisecondsMax,
): AsyncGenerator<Uint8Array> {
  const { request, response } = exchange;
  if (exchange.expectsContinue) response.writeContinue();
  let received = 0;
  // Every turn of the loop asks for the confirmation.
  exchange.onRevoked = () => {};
  for (;;) {
    // The stream's own async iterator costs more than a small body.
    const piece: Uint8Array | null = request.destroyed ? null : request.read(nextPieceBytes(request));
    const hasEnded = piece === null && (request.readableEnded || (request.complete && !request.destroyed));
    const confirming = exchange.confirm();
    if (confirming !== undefined) await confirming;
    if (piece !== null) {
      received += piece.length;
      exchange.bytesIn += piece.length;
      if (received > protocolLimits.blobBytesMax) {
        throw new CairnError('too_large', `a blob must not exceed ${protocolLimits.blobBytesMax} bytes`);
      }
      yield piece;
    } else if (hasEnded) return;
    else if (request.destroyed) throw new CairnError('canceled', 'the upload was interrupted');
    // Bytes may have arrived during the confirmation.
    else if (confirming === undefined) {
      const begun = exchange.clock.monotonic();
      await change(exchange, silentMillisecondsMax);
      exchange.waitedMilliseconds += exchange.clock.monotonic() - begun;
    }
  }
}

/**
 * The length of the first buffered piece, unless it is short. Without a length, `read` copies all pieces into one, and leaves
 * them to the garbage collector. Node's types omit `readableBuffer`.
 */
function nextPieceBytes(request: object): number | undefined {
  for (const piece of (request as { readableBuffer?: Iterable<Uint8Array | null> }).readableBuffer ?? []) {
    if (piece !== null) return piece.length >= memoryLimits.freedBufferBytesMin ? piece.length : undefined;
  }
  return undefined;
}

/**
 * Collects a body in memory, and charges it to `held`. Throws `too_large` above
 * `bytesMax`, with `what` as the subject of the message.
 */
export async function holdBody(
  held: HeldBytes,
  body: AsyncIterable<Uint8Array>,
  { what, bytesMax }: { readonly what: string; readonly bytesMax: number },
): Promise<Uint8Array> {
  const pieces = new RunList();
  let length = 0;
  // As with RPCs, a request's first bytes are not charged to the memory budget.
  let covered: number = callLimits.fastPathHeldBytesMax;
  for await (const piece of body) {
    length += piece.length;
    if (length > bytesMax) throw new CairnError('too_large', `${what} must be at most ${bytesMax} bytes`);
    pieces.push(new Uint8Array(piece));
    if (length > covered) covered += await held.reserve('body', length - covered, bytesMax - length);
  }
  return concatBytes(pieces.runs);
}

/** Like `readBody`, but each piece is valid only until the next is requested. */
export async function* borrowBody(exchange: Exchange): AsyncGenerator<Uint8Array> {
  for await (const piece of readBody(exchange)) {
    yield piece;
    freeBuffer(piece);
  }
}

/** Resolves when the request is readable, closed or revoked. Rejects with `timeout` after the idle timeout. */
function change(exchange: Exchange, silentMillisecondsMax: number): Promise<void> {
  const { request, clock } = exchange;
  return new Promise((resolve, reject) => {
    const end = (settle: () => void) => () => {
      cancelTimeout();
      request.off('readable', proceed).off('close', proceed);
      settle();
    };
    const proceed = end(resolve);
    const cancelTimeout = clock.after(
      silentMillisecondsMax,
      end(() => reject(new CairnError('timeout', 'the upload stalled'))),
    );
    request.on('readable', proceed).on('close', proceed);
    exchange.onRevoked = proceed;
  });
}

/** Passes a body through, and throws `digest_mismatch` instead of ending if it is not this blob. */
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
        throw new CairnError('digest_mismatch', `the body is longer than the blob's ${size} bytes`);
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
    throw new CairnError(
      'digest_mismatch',
      `the body hashes to ${formatHash(actual.hash)}, expected ${formatHash(hash)}`,
    );
  }
}

/** Reads and discards a body, so that its checks run. */
export async function consume(body: AsyncIterable<Uint8Array>): Promise<void> {
  for await (const _piece of body);
}
