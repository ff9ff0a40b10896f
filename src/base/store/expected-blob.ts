// The hash and size that a writer declares before it sends a blob.

import { type BlobHash, type Digest, hashesEqual, hashHex } from '../digest.js';
import { CairnError } from '../errors.js';

/** A `Digest` satisfies this type. The size is omitted if unknown. */
export interface ExpectedBlob {
  readonly hash: BlobHash;
  readonly size?: number | undefined;
}

/** Throws `digest_mismatch` unless `actual` matches `expected`. `hashName` labels both hashes in the message. */
export function checkExpected(
  expected: ExpectedBlob | undefined,
  actual: Digest,
  hashName: 'blake3' | 'sha256' = 'blake3',
): void {
  if (expected === undefined) return;
  if (expected.size !== undefined && expected.size !== actual.size) {
    throw new CairnError('digest_mismatch', `expected ${expected.size} bytes, got ${actual.size}`);
  }
  if (!hashesEqual(expected.hash, actual.hash)) {
    throw new CairnError(
      'digest_mismatch',
      `content hashes to ${hashName}:${hashHex(actual.hash)}, expected ${hashName}:${hashHex(expected.hash)}`,
    );
  }
}
