// What a writer states about a blob whose bytes are still to come.

import { type BlobHash, type Digest, hashesEqual, hashHex } from './digest.js';
import { CairnError } from './errors.js';

/** A `Digest` fits; the size is absent when it is unknown. */
export interface ExpectedBlob {
  readonly hash: BlobHash;
  readonly size?: number | undefined;
}

/** `digest_mismatch` unless the bytes are what the writer said they would be. `hashName` is the function of both hashes. */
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
      `the bytes are ${hashName}:${hashHex(actual.hash)}, not ${hashName}:${hashHex(expected.hash)}`,
    );
  }
}
