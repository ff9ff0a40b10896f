// Whether a lookup of a cache key would hit, whichever gateway it belongs to.

import type { LiveCacheKey } from '../../names/cache-key/cache-key.js';
import type { GatewayReading } from './gateway-deps.js';
import { hasNamedBlobs } from './http-cache/named-blobs.js';
import { isCompleteResult } from './remote-execution/action-cache.js';

export async function isHit(deps: GatewayReading, cacheKey: LiveCacheKey): Promise<boolean> {
  const { namespace, blob } = cacheKey;
  const [value] = await deps.blobs.stat([blob.hash], { intent: 'hold' });
  if (value === undefined) return false;
  if (namespace.startsWith('bazel/')) return isCompleteResult(deps, cacheKey);
  return (
    !namespace.startsWith('http/') || hasNamedBlobs(deps, cacheKey, blob, { signal: new AbortController().signal })
  );
}
