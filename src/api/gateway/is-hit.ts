// Whether a lookup of a cache key would hit, whichever gateway it belongs to.

import { isEntry } from '../../base/names/cache-entry.js';
import { httpResultName, type LiveCacheKey } from '../../names/cache-key/cache-key.js';
import { isWholeEntry } from './entry-outputs.js';
import type { GatewayReading } from './gateway-deps.js';
import { hasNamedBlobs, type OutputsCall } from './http-cache/named-blobs.js';
import { isCompleteResult } from './remote-execution/action-cache.js';

export async function isHit(deps: GatewayReading, cacheKey: LiveCacheKey): Promise<boolean> {
  const [value] = await deps.blobs.stat([cacheKey.blob.hash], { intent: 'hold' });
  // The `http` gateway accepts every result that another protocol does.
  const widest = { ...cacheKey, ...httpResultName(cacheKey) };
  return value !== undefined && isComplete(deps, widest, { signal: new AbortController().signal });
}

/** Whether the blobs that the key's value names exist. Leases them. */
export async function isComplete(deps: GatewayReading, cacheKey: LiveCacheKey, call: OutputsCall): Promise<boolean> {
  const { namespace, key, blob } = cacheKey;
  if (isEntry(cacheKey)) return isWholeEntry(deps.blobs, blob, call);
  const isBazel = namespace.startsWith('bazel/');
  if (isBazel && !key.startsWith('ac/')) return isCompleteResult(deps, cacheKey, call);
  return !(isBazel || namespace.startsWith('http/')) || hasNamedBlobs(deps, cacheKey, blob, call);
}
