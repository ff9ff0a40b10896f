// What a BLAKE3 implementation offers. All engines give the same digests. `hasher.ts` chooses one in Node; pages have their own.

import type { BlobHash, Digest } from '../../base/digest.js';

/** Hashes a blob piece by piece. Pass all bytes to `update`, then call either `digest` or `discard` once. */
export interface Hasher {
  /** Reads the bytes before it returns and does not keep them. */
  update(bytes: Uint8Array): void;
  /** The digest of all bytes so far. Ends the hasher. */
  digest(): Digest;
  /** Ends the hasher without a digest, and frees what it holds. */
  discard(): void;
}

export interface HashEngine {
  readonly name: 'native' | 'wasm';
  hash(bytes: Uint8Array): BlobHash;
  createHasher(): Hasher;
}
