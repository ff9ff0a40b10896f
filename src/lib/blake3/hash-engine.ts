// The interface of a BLAKE3 implementation. All engines give the same digests. `hasher.ts` picks one for Node; browsers
// use `browser-engine.ts`.

import type { BlobHash, Digest } from '../../base/digest.js';

/** An incremental hasher. Pass all bytes to `update`, then call either `digest` or `discard`, once. */
export interface Hasher {
  /** Consumes the bytes synchronously and does not retain them. */
  update(bytes: Uint8Array): void;
  /** The digest of all bytes so far. Ends the hasher. */
  digest(): Digest;
  /** Ends the hasher without a digest, and frees its memory. */
  discard(): void;
}

export interface HashEngine {
  readonly name: 'native' | 'wasm';
  hash(bytes: Uint8Array): BlobHash;
  createHasher(): Hasher;
}
