// The calls of gateways that a tier hands to its upstream as a whole, because each of their steps would cost a round
// trip. The gateway has authorized its caller before.

import type { BlobHash, Digest } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { EntryLimit } from '../../base/names/cache-entry.js';
import type { MissCause } from '../../base/names/miss-cause.js';
import type { BlobSource, NamedBlobs, OpenOptions, Protection, WriteOptions } from '../../base/store/blob-store.js';
import type { CacheKey, CacheKeyName, KeyWrite, LiveCacheKey } from './cache-key.js';

export interface KeyLookup extends Pick<OpenOptions, 'range' | 'asSlice'> {
  /** For the blobs that the value names. */
  readonly protection?: Protection | undefined;
  /** Whether the caller may read every git-lfs object. */
  readonly readsAllObjects: boolean;
  /** Whether the lookup counts in the hit rate. */
  readonly isCounted?: boolean;
  /** Values that the caller will not read, because it has them. */
  readonly copies?: readonly BlobHash[];
}

/** A blob that a value names. */
export interface Output {
  readonly blob: Digest;
  readonly sha256?: BlobHash | undefined;
}

export interface KeyHit {
  readonly cacheKey: LiveCacheKey;
  /** Has the value. A caller that asked for its bytes must open it, once. */
  readonly blobs: Pick<NamedBlobs, 'stat' | 'open' | 'readNow'>;
  /** The first ones. Undefined if the value names a git-lfs object. */
  readonly outputs: readonly Output[] | undefined;
}

export interface ValueOptions extends Pick<WriteOptions, 'signal' | 'size' | 'quota' | 'isValue'> {
  readonly details?: CacheKey['details'];
  /** Fail with `already_exists` if the key has a value. */
  readonly mustBeNew?: boolean | undefined;
}

/** The error of `ValueOptions.mustBeNew`. */
export function keyExists(): CairnError {
  return new CairnError('already_exists', 'this result is already stored');
}

/** What cache entries need beyond the lookup of a key. The caller must be authorized. */
export interface CacheEntries {
  /** Keys of the prefix's namespace that start with it, newest first. They may miss. */
  newest(prefix: CacheKeyName, skippedKeys: readonly string[], signal: AbortSignal): Promise<CacheKeyName[]>;
  /** Throws `no_space` if an entry of `storedBytes` exceeds the limit. */
  limitOf(name: CacheKeyName, storedBytes: number, signal: AbortSignal): Promise<EntryLimit>;
  /** Throws `not_found` if a blob of the tree is missing. */
  save(name: KeyWrite, tree: Digest, signal: AbortSignal): Promise<void>;
}

export interface ForwardedCalls {
  readonly entries: CacheEntries;
  /** Blobs by SHA-256. */
  readonly sha256: NamedBlobs;
  /** Finds the first key that hits, or why none does. Undefined if the gateway must check the keys step by step, as in an outage. */
  findHit(keys: readonly CacheKeyName[], lookup: KeyLookup): Promise<KeyHit | MissCause | undefined>;
  putValue(name: KeyWrite, value: BlobSource, options?: ValueOptions): Promise<void>;
  /** `hash` is a SHA-256 or BLAKE3 hash, and the source must fail instead of ending unless it matches. */
  putHashed(hash: BlobHash, source: AsyncIterable<Uint8Array>, options: WriteOptions): Promise<Digest>;
  /** Returns whether the key existed. See `DeleteOptions.callers`. */
  deleteKey(name: CacheKeyName, callers: readonly string[]): Promise<boolean>;
  /** Grants no lease. Undefined if the client should read the whole blob. */
  split(digest: Digest, isBlake3: boolean): Promise<Digest[] | undefined>;
  splice(digest: Digest, chunks: readonly Digest[], isBlake3: boolean, signal: AbortSignal): Promise<void>;
}
