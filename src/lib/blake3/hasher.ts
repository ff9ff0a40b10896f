// BLAKE3 hashing in Node: native if the addon loads, otherwise WebAssembly.

import { type BlobHash, type Digest, toDigest } from '../../base/digest.js';
import type { HashEngine, Hasher } from './hash-engine.js';
import { nativeEngine } from './native-engine.js';
import { wasmEngine } from './wasm-engine.js';

/** The engine in use, for logs and benchmarks. */
export const hashEngine: HashEngine = nativeEngine ?? wasmEngine;

export function hashBytes(bytes: Uint8Array): BlobHash {
  return hashEngine.hash(bytes);
}

/** Returns the digest of an in-memory blob. */
export function digestBlob(bytes: Uint8Array): Digest {
  return toDigest(hashBytes(bytes), bytes.length);
}

export function createHasher(): Hasher {
  return hashEngine.createHasher();
}
