// Reports the outcome of a build tool's lookup, in any protocol: to the metrics, and after a miss to the call's log line.

import type { MissCause } from '../../base/names/miss-cause.js';
import { type CacheKeyName, innerNamespaceOf, storedNameOf } from '../../names/cache-key/cache-key.js';
import type { Principal } from '../auth/principal.js';
import type { LoggedMiss } from '../common/call-log.js';
import type { GatewayReading } from './gateway-deps.js';

export interface LookupCall {
  readonly principal: Principal;
  markMiss(miss: LoggedMiss): void;
}

/** `outcome` has the key that has hit, which may be that of a fallback, or is the cause of the miss. */
export function recordLookup(
  { countLookup }: Pick<GatewayReading, 'countLookup'>,
  call: LookupCall,
  requested: CacheKeyName,
  outcome: { readonly cacheKey: CacheKeyName } | MissCause,
  isCounted: boolean,
): void {
  const { settings = [] } = call.principal;
  const stored = storedNameOf(requested);
  const isMiss = typeof outcome === 'string';
  if (isMiss) call.markMiss({ namespace: stored.namespace, key: stored.key, cause: outcome });
  if (!isCounted) return;
  countLookup(stored.namespace, isMiss ? outcome : 'hit', innerNamespaceOf(settings, stored));
  if (isMiss || (outcome.cacheKey.namespace === requested.namespace && outcome.cacheKey.key === requested.key)) return;
  const fallback = storedNameOf(outcome.cacheKey);
  countLookup(fallback.namespace, 'fallback_hit', innerNamespaceOf(settings, fallback));
}
