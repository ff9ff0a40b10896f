// Finds the blobs that the value of a cache key names. Only cache entries and Bazel's action results name any.

import type { BlobHash } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import { isEntry } from '../../base/names/cache-entry.js';
import type { NamedBlobs } from '../../base/store/blob-store.js';
import type { KeyRecordStore } from '../../base/store/key-record-store.js';
import type { CacheKeyName, LiveCacheKey } from '../../names/cache-key/cache-key.js';
import { findAliased } from '../../names/cache-key/sha256-store.js';
import { entryOutputs } from './entry-outputs.js';
import { isResultKey, resultDigests } from './http-cache/http-result.js';
import { readEncoded } from './remote-execution/read-message.js';
import { withDirectories } from './remote-execution/result-outputs.js';

export interface OutputsDeps {
  readonly blobs: NamedBlobs;
  readonly sha256: NamedBlobs;
  readonly keyRecords: KeyRecordStore;
}

export function namesOutputs(name: CacheKeyName): boolean {
  const { namespace } = name;
  return isEntry(name) || namespace.startsWith('bazel/') || (namespace.startsWith('http/') && isResultKey(name));
}

/** Returns BLAKE3 hashes, some of which may not exist. A value that is malformed or damaged names nothing. */
export async function outputsOfValue(
  { blobs, sha256, keyRecords }: OutputsDeps,
  { namespace, key, blob }: LiveCacheKey,
): Promise<BlobHash[]> {
  try {
    if (isEntry({ namespace, key })) return await entryOutputs(blobs, blob);
    if (!namesOutputs({ namespace, key })) return [];
    const result = await readEncoded(blobs, 'ActionResult', blob);
    if (result === undefined) return [];
    const named = resultDigests(result);
    // A hash is looked up as both functions, because the HTTP protocol does not name one.
    const all = (await withDirectories(sha256, named)) ?? (await withDirectories(blobs, named)) ?? named.files;
    const hashes = all.map(({ hash }) => hash);
    const aliased = await findAliased(keyRecords, hashes);
    return hashes.map((hash, index) => aliased[index]?.hash ?? hash);
  } catch (error) {
    if (['invalid_argument', 'too_large', 'corrupt'].includes(errorCode(error))) return [];
    throw error;
  }
}
