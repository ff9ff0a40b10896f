// A file chunk as listed in a manifest, and its text forms: the id is `c_` plus its BLAKE3 hash, the checksum its
// SHA-256.

import { type BlobHash, type Digest, hashHex, parseHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { digestBlob } from '../../lib/blake3/hasher.js';

export interface Chunk {
  /** The blob that holds the chunk. Never empty. */
  readonly digest: Digest;
  /** The 32-byte SHA-256 of the chunk. */
  readonly sha256: Uint8Array;
}

const prefix = 'c_';

export function digestChunk(bytes: Uint8Array): Digest {
  return digestBlob(bytes);
}

export function formatChunkId({ hash }: Pick<Digest, 'hash'>): string {
  return prefix + hashHex(hash);
}

/** Throws `invalid_argument` unless the text is `c_` and 64 hex digits. */
export function parseChunkId(text: string): BlobHash {
  if (!/^c_[0-9a-fA-F]{64}$/.test(text)) {
    throw new CairnError('invalid_argument', `invalid chunk id ${JSON.stringify(text)}: expected c_<64 hex digits>`);
  }
  return parseHash(text.slice(prefix.length));
}

/** `sha256:<64 hex>`. */
export function formatChecksum({ sha256 }: Pick<Chunk, 'sha256'>): string {
  return `sha256:${sha256.toHex()}`;
}
