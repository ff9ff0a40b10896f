// Whether a lookup of a cache key would hit, whichever gateway it belongs to.

import type { LiveReference } from '../../names/cache-key/reference.js';
import type { GatewayReading } from './gateway-deps.js';
import { hasNamedBlobs } from './http-cache/named-blobs.js';
import { isCompleteResult } from './remote-execution/action-cache.js';

export async function isHit(deps: GatewayReading, reference: LiveReference): Promise<boolean> {
  const { namespace, blob } = reference;
  const [value] = await deps.blobs.stat([blob.hash], { intent: 'hold' });
  if (value === undefined) return false;
  if (namespace.startsWith('bazel/')) return isCompleteResult(deps, reference);
  return (
    !namespace.startsWith('http/') || hasNamedBlobs(deps, reference, blob, { signal: new AbortController().signal })
  );
}
