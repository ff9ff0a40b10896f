// Key-value storage for the HTTP gateways. A value is a blob, and the build tool's cache key points to it.

import { CairnError, errorCode, errorReason } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import {
  type CacheKey,
  type CacheKeyName,
  type LiveCacheKey,
  nameOfKey,
  readCacheKey,
} from '../../names/cache-key/cache-key.js';
import { authorizeKey, keysToRead } from '../auth/key-access.js';
import { quotaOfName } from '../auth/write-quota.js';
import type { Exchange } from '../http/exchange.js';
import { serveBlob } from '../http/read-blob.js';
import { type HttpResponse, Refusal, type ResponseHeaders } from '../http/response.js';
import type { GatewayDeps, GatewayReading } from './gateway-deps.js';
import { uploadedValue } from './uploaded-value.js';

interface ValueView {
  headersOf?(details: CacheKey['details']): ResponseHeaders;
  /** Whether the blobs that the value refers to exist. If not, the lookup is a miss. */
  isUsable?(cacheKey: LiveCacheKey): Promise<boolean>;
}

/** Throws `invalid_argument` for a name that is empty or too long. */
function checkedName(name: CacheKeyName): CacheKeyName {
  const { length } = name.namespace + name.key;
  if (name.key === '' || length > limits.cacheKeyCharactersMax) {
    throw new CairnError('invalid_argument', `the key must have 1 to ${limits.cacheKeyCharactersMax} characters`);
  }
  return name;
}

/** Serves GET and HEAD. Throws `not_found` if the key is unknown or its value is gone. */
export async function readValue(
  deps: Pick<GatewayDeps, 'blobs' | 'keyRecords' | 'random' | 'countLookup'>,
  exchange: Exchange,
  name: CacheKeyName,
  { headersOf = () => ({}), isUsable = async () => true }: ValueView = {},
): Promise<HttpResponse> {
  const keys = keysToRead(exchange.principal, checkedName(name));
  const serve = async (key: CacheKeyName): Promise<HttpResponse> => {
    const cacheKey = await readCacheKey(deps.keyRecords, key);
    if (cacheKey === undefined || !(await isUsable(cacheKey))) throw new CairnError('not_found', 'key not found');
    return serveBlob({ store: deps.blobs, random: deps.random }, exchange, cacheKey.blob.hash, {
      contentType: 'application/octet-stream',
      // The key may be overwritten.
      headers: { 'cache-control': 'no-cache', ...headersOf(cacheKey.details) },
      size: undefined,
    });
  };
  return countedLookup(deps, exchange, name.namespace, () => firstFound(keys, serve));
}

/** Tries the keys of `keysToRead` until one is a hit. A value that a tier cannot fetch in an outage is a miss. */
export async function firstFound<T>(
  keys: readonly CacheKeyName[],
  find: (key: CacheKeyName) => Promise<T>,
): Promise<T> {
  try {
    return await find(keys[0]!);
  } catch (error) {
    const isAway = errorReason(error) === 'upstream_away';
    if (!isAway && errorCode(error) !== 'not_found') throw error;
    if (keys.length === 1) throw isAway ? new CairnError('not_found', 'key not found', { cause: error }) : error;
    return firstFound(keys.slice(1), find);
  }
}

/** Counts a GET as a hit or a miss. */
export async function countedLookup(
  { countLookup }: Pick<GatewayReading, 'countLookup'>,
  { method }: Exchange,
  namespace: string,
  lookUp: () => Promise<HttpResponse>,
): Promise<HttpResponse> {
  const count = (isHit: boolean) => method === 'GET' && countLookup(namespace, isHit);
  try {
    const response = await lookUp();
    count(true);
    return response;
  } catch (error) {
    if (errorCode(error) === 'not_found') count(false);
    throw error;
  }
}

/** The files of a Nix cache refer to each other, and Nix remembers what it has uploaded. They get leases. */
const linkedKey = /\/nar\/[^/]+$|\.narinfo$/;

/** Stores the request body under the key, replacing any previous value. */
export async function writeValue(
  { keyWriter }: GatewayDeps,
  exchange: Exchange,
  name: CacheKeyName,
  details: CacheKey['details'] = {},
): Promise<void> {
  authorizeKey(exchange.principal, 'write', checkedName(name));
  const { size, pieces } = uploadedValue(exchange);
  const isValue = !linkedKey.test(`${name.namespace}/${name.key}`) || undefined;
  const quota = quotaOfName(exchange.principal, nameOfKey(name));
  await keyWriter.put(name, pieces, { signal: exchange.signal, size, quota, details, isValue });
}

/**
 * Reports a full store as 413. Gradle keeps using a cache after a 413, but disables it after any other error; Turborepo
 * would wait and retry.
 */
export function refuseWhenFull(error: Error): never {
  if (errorCode(error) !== 'no_space') throw error;
  throw new Refusal(error, {}, 413);
}
