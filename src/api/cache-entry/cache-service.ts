// cairn.v1.CacheService. It authorizes the caller and applies the fallbacks of namespaces, on a tier too.

import { toDigest, toHash } from '../../base/digest.js';
import { formatEntryKey, parseEntryKey } from '../../base/names/cache-entry.js';
import { CacheService, type FindEntryRequest } from '../../gen/cairn/v1/cache_service_pb.js';
import type { CacheKeyName, LiveCacheKey } from '../../names/cache-key/cache-key.js';
import type { CacheEntries } from '../../names/cache-key/forwarded-calls.js';
import { refusalMark } from '../audit/audit-entry.js';
import { authorizeKey, keysToRead } from '../auth/key-access.js';
import { writtenBy } from '../auth/writers.js';
import { isWholeEntry } from '../gateway/entry-outputs.js';
import { firstHit } from '../gateway/first-hit.js';
import type { GatewayReading } from '../gateway/gateway-deps.js';
import { lookupOf } from '../gateway/keyed-values.js';
import { type LookupCall, recordLookup } from '../gateway/record-lookup.js';
import { recordRefusal } from '../gateway/record-refusal.js';
import type { Cancelable } from '../gateway/remote-execution/result-outputs.js';
import { refuseTooMany } from '../rpc/blobs/missing-digests.js';
import { callStateKey, lookupCallOf, principalOf } from '../rpc/call/call-state.js';
import { type RpcService, rpcService } from '../rpc/call/rpc-service.js';

const prefixesCountMax = 16;
const skippedKeysCountMax = 16;

type Call = Cancelable & LookupCall;

export interface CacheServiceDeps extends GatewayReading {
  /** Turns a hit that was counted into a miss. */
  countUnusable(namespace: string): void;
}

export function cacheService(deps: CacheServiceDeps, entries: CacheEntries): RpcService {
  return rpcService(CacheService, {
    findEntry: (request, context) => findEntry(deps, entries, request, lookupCallOf(context)),
    async checkEntry({ key, storedBytes }, context) {
      const [name, principal] = [parseEntryKey(key), principalOf(context)];
      authorizeKey(principal, 'write', name);
      try {
        const { bytesMax, ...limit } = await entries.limitOf(name, Number(storedBytes), context.signal);
        return Number.isFinite(bytesMax) ? { bytesMax: BigInt(bytesMax), ...limit } : limit;
      } catch (error) {
        recordRefusal(deps, principal, name, error);
        throw error;
      }
    },
    async saveEntry({ key, tree, treeSizeBytes, writer }, context) {
      const [name, principal] = [parseEntryKey(key), principalOf(context)];
      authorizeKey(principal, 'write', name);
      try {
        await entries.save(writtenBy(principal, name, writer), toDigest(toHash(tree), treeSizeBytes), context.signal);
      } catch (error) {
        recordRefusal(deps, principal, name, error);
        const call = context.values.get(callStateKey);
        if (call) call.audit ??= refusalMark(error, { keys: [name] });
        throw error;
      }
      return {};
    },
  });
}

async function findEntry(deps: CacheServiceDeps, entries: CacheEntries, request: FindEntryRequest, call: Call) {
  refuseTooMany(request.prefixes.length, prefixesCountMax, 'prefixes');
  const { skippedKeys } = request;
  refuseTooMany(skippedKeys.length, skippedKeysCountMax, 'skipped keys');
  const readable = (name: CacheKeyName) =>
    keysToRead(call.principal, name).slice(0, request.skipsNamespaceFallback ? 1 : undefined);
  const prefixes = request.prefixes.flatMap((text) => readable(parseEntryKey(text, 'prefix')));
  if (request.key !== '' || prefixes.length === 0) {
    const name = parseEntryKey(request.key);
    const keys = readable(name).filter((each) => !skippedKeys.includes(formatEntryKey(each)));
    const isCounted = skippedKeys.length === 0;
    const hit = keys.length > 0 ? await lookUp(deps, keys, call, isCounted) : 'unknown';
    recordLookup(deps, call, name, hit, isCounted);
    if (typeof hit !== 'string') return responseOf(hit.cacheKey, true);
    if (keysToRead(call.principal, name).some((each) => formatEntryKey(each) === skippedKeys.at(-1)))
      deps.countUnusable(name.namespace);
  }
  for (const prefix of prefixes) {
    for (const name of await entries.newest(prefix, skippedKeys, call.signal)) {
      const hit = await lookUp(deps, [name], call, false);
      if (typeof hit !== 'string') return responseOf(hit.cacheKey, false);
    }
  }
  return {};
}

async function lookUp(deps: GatewayReading, keys: readonly CacheKeyName[], call: Call, isCounted: boolean) {
  return (
    (await deps.forwarded?.findHit(keys, { ...lookupOf(call), isCounted })) ??
    firstHit(deps, keys, async ({ blob }) => (await isWholeEntry(deps.blobs, blob, call)) || undefined)
  );
}

function responseOf(hit: LiveCacheKey, isExact: boolean) {
  return { key: formatEntryKey(hit), tree: hit.blob.hash, treeSizeBytes: hit.blob.size, isExact };
}
