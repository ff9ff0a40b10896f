// Values whose output is the value of another key in the same folder: Go's entries, and Nix's narinfo files.

import { gatewayLimits } from '../../../base/limits/gateway.js';
import {
  goHeaderBytes,
  goOutputIdBytes,
  goOutputKey,
  hasSeparateOutput,
  isGoEntryKey,
} from '../../../base/names/go-entry.js';
import type { NamedBlobs } from '../../../base/store/blob-store.js';
import type { CacheKeyName, LiveCacheKey } from '../../../names/cache-key/cache-key.js';
import { readWhole } from '../read-whole.js';

const archiveInfoKey = /(?:^|\/)[0-9a-z]{32}\.narinfo$/;

export function mayHaveOutputKey({ namespace, key, blob }: LiveCacheKey): boolean {
  if (!namespace.startsWith('http/')) return false;
  return isGoEntryKey(key)
    ? blob.size === goHeaderBytes
    : isArchiveInfoKey(key) && blob.size <= gatewayLimits.namingValueBytesMax;
}

export function isArchiveInfoKey(key: string): boolean {
  return archiveInfoKey.test(key);
}

/** Undefined if the value names no key, or is gone. */
export async function outputKeyOf(blobs: NamedBlobs, cacheKey: LiveCacheKey): Promise<CacheKeyName | undefined> {
  if (!mayHaveOutputKey(cacheKey)) return undefined;
  const value = await readWhole(blobs, cacheKey.blob);
  if (!isGoEntryKey(cacheKey.key)) return archiveKeyIn(cacheKey, value);
  if (value === undefined || !hasSeparateOutput(value)) return undefined;
  return keyBeside(cacheKey, goOutputKey(Buffer.from(value.subarray(0, goOutputIdBytes)).toString('hex')));
}

/** The path of an archive is relative to the root of the Nix cache, which has the narinfo files. */
export function archiveKeyIn(name: CacheKeyName, info: Uint8Array | undefined): CacheKeyName | undefined {
  const path = /^URL: (nar\/\S+)$/m.exec(new TextDecoder().decode(info))?.[1];
  return path === undefined ? undefined : keyBeside(name, path);
}

export function keyBeside({ namespace, key }: CacheKeyName, path: string): CacheKeyName {
  return { namespace, key: key.slice(0, key.lastIndexOf('/') + 1) + path };
}
