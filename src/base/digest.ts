// Blob identifiers. A `BlobHash` is a 32-byte BLAKE3 hash; a `Digest` adds the blob's size. Both types are branded:
// only this file and `lib/blake3/` create them, so every value has been validated.

import { CairnError } from './errors.js';

// Every program that uses the library loads this file, and would otherwise find each digest invalid.
if (!('fromHex' in Uint8Array)) throw new Error('cairn needs Node 26.10 or newer, or a browser of late 2025 or newer');

declare const checked: unique symbol;

/** 32 bytes of BLAKE3. Must not be modified. */
export type BlobHash = Uint8Array & { readonly [checked]: 'hash' };

export interface Digest {
  readonly hash: BlobHash;
  /** Length of the blob in bytes, at most `blobBytesMax`. */
  readonly size: number;
  readonly [checked]: 'digest';
}

export const hashLength = 32;

const textPrefix = 'blake3:';

/** Wraps 32 bytes as a hash, without copying. Throws `invalid_argument` for any other length. */
export function toHash(bytes: Uint8Array): BlobHash {
  if (bytes.length !== hashLength) {
    throw new CairnError('invalid_argument', `a BLAKE3 hash must be ${hashLength} bytes, not ${bytes.length}`);
  }
  return bytes as BlobHash;
}

/** Throws `invalid_argument` unless the size is an integer from 0 to 2⁵³ − 1. */
export function toDigest(hash: BlobHash, size: number | bigint): Digest {
  const length = Number(size);
  if (!Number.isSafeInteger(length) || length < 0) {
    throw new CairnError('invalid_argument', `invalid blob size: ${size}`);
  }
  return { hash, size: length } as Digest;
}

/** Parses `blake3:<64 hex>`, or the 64 hex digits alone. */
export function parseHash(text: string): BlobHash {
  const hash = hashOfHex(text.startsWith(textPrefix) ? text.slice(textPrefix.length) : text);
  if (hash !== undefined) return hash;
  throw new CairnError('invalid_argument', `invalid digest ${JSON.stringify(text)}: expected blake3:<64 hex digits>`);
}

/** Undefined unless the text is 64 hex digits. */
export function hashOfHex(hex: string): BlobHash | undefined {
  if (hex.length !== 2 * hashLength) return undefined;
  // `fromHex` is five times slower, because it allocates outside V8's heap.
  const hash = new Uint8Array(hashLength);
  try {
    hash.setFromHex(hex);
    return hash as BlobHash;
  } catch {
    return undefined;
  }
}

/** Whether the text is meant as a digest, valid or not. */
export function isHashText(text: string): boolean {
  return text.startsWith(textPrefix) || hashOfHex(text) !== undefined;
}

/** 64 hex digits. */
export function hashHex(hash: BlobHash): string {
  return hash.toHex();
}

/** Returns a Map or Set key for a hash, one character per byte. A single call avoids allocating a string per byte. */
export function hashKey(h: BlobHash): string {
  // biome-ignore format: eight to a line
  return String.fromCharCode(
    h[0]!, h[1]!, h[2]!, h[3]!, h[4]!, h[5]!, h[6]!, h[7]!,
    h[8]!, h[9]!, h[10]!, h[11]!, h[12]!, h[13]!, h[14]!, h[15]!,
    h[16]!, h[17]!, h[18]!, h[19]!, h[20]!, h[21]!, h[22]!, h[23]!,
    h[24]!, h[25]!, h[26]!, h[27]!, h[28]!, h[29]!, h[30]!, h[31]!,
  );
}

/** The inverse of `hashKey`. */
export function hashOfKey(key: string): BlobHash {
  const hash = new Uint8Array(hashLength);
  for (let i = 0; i < hashLength; i++) hash[i] = key.charCodeAt(i);
  return hash as BlobHash;
}

export function digestKey({ hash, size }: Digest): string {
  return hashKey(hash) + size;
}

/** Returns `blake3:<64 hex>`, the form shown to users. */
export function formatHash(hash: BlobHash): string {
  return textPrefix + hashHex(hash);
}

export function hashesEqual(a: Uint8Array, b: Uint8Array): boolean {
  for (let i = 0; i < hashLength; i++) if (a[i] !== b[i]) return false;
  return true;
}

/** The digest of the empty blob, which every store always has. */
export const emptyDigest: Digest = toDigest(
  parseHash('af1349b9f5f9a1a6a0404dea36dcc9499bcb25c9adc112b7cc9a93cae41f3262'),
  0,
);

/** `blake3:<hex> <size>` */
export function formatDigest(digest: Digest): string {
  return `${formatHash(digest.hash)} ${digest.size}`;
}

/** Stands in a response for a hash that the caller may not learn. Clients would fail on a missing one. */
export const withheldHash = new Uint8Array(hashLength) as BlobHash;
