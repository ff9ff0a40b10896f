// Verifies `Content-MD5` (RFC 1864) and `Content-Digest` (RFC 9530). Both describe the body as it is sent, before it is decoded.

import { createHash } from 'node:crypto';
import { CairnError } from '../../base/errors.js';
import type { Exchange } from './exchange.js';

export function hasBodyDigest(exchange: Exchange): boolean {
  return Boolean(exchange.header('content-md5') || exchange.header('content-digest'));
}

/** Passes a body through, and throws `digest_mismatch` instead of ending if it has another digest. Ignores unknown algorithms. */
export async function* withBodyDigest(exchange: Exchange, body: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const listed = (algorithm: string) =>
    new RegExp(`(?:^|,)\\s*${algorithm}=:?([^:,;]*)`, 'i').exec(exchange.header('content-digest') ?? '')?.[1];
  const checks = [
    { header: 'Content-MD5', algorithm: 'md5', expected: exchange.header('content-md5') },
    { header: 'Content-Digest', algorithm: 'sha256', expected: listed('sha-256') },
    { header: 'Content-Digest', algorithm: 'sha512', expected: listed('sha-512') },
  ].flatMap(({ header, algorithm, expected }) => (expected ? [{ header, expected, hash: createHash(algorithm) }] : []));
  for await (const piece of body) {
    for (const { hash } of checks) hash.update(piece);
    yield piece;
  }
  for (const { header, expected, hash } of checks) {
    const actual = hash.digest();
    // Scripts often send the output of `md5sum`.
    if (actual.equals(Buffer.from(expected, 'base64')) || actual.toString('hex') === expected.toLowerCase()) continue;
    throw new CairnError('digest_mismatch', `${header} is ${expected}, but the body has ${actual.toString('base64')}`);
  }
}
