// Key-value storage for the HTTP gateways. A value is a blob, and the build tool's cache key points to it.

import type { Eventual } from '../../base/async/eventual.js';
import { CairnError, errorCode, errorReason } from '../../base/errors.js';
import { goActionHeader, goEntryKey, isGoEntryKey } from '../../base/names/go-entry.js';
import { withWholeIfSmall } from '../../base/node/whole-blobs.js';
import type { BlobSource, StatOptions } from '../../base/store/blob-store.js';
import {
  type CacheKey,
  type CacheKeyName,
  decodeCacheKey,
  type LiveCacheKey,
  lookUpCacheKey,
  nameOfKey,
  recordKeyOf,
} from '../../names/cache-key/cache-key.js';
import type { KeyHit, KeyLookup, ValueOptions } from '../../names/cache-key/forwarded-calls.js';
import { decodeTarget, targetBytes } from '../../names/cache-key/target.js';
import { authorizeKey, keysToRead } from '../auth/key-access.js';
import { needsName, type Principal } from '../auth/principal.js';
import { quotaOfName } from '../auth/write-quota.js';
import { writtenBy } from '../auth/writers.js';
import { isEncoded } from '../http/decoded-body.js';
import type { Exchange } from '../http/exchange.js';
import { type BlobView, expectedRange } from '../http/read-blob.js';
import { takeBufferedBody } from '../http/request-body.js';
import { type HttpResponse, Refusal, type ResponseHeaders } from '../http/response.js';
import { serveUnlessDamaged } from './damage-as-miss.js';
import { firstHit, openForwarded } from './first-hit.js';
import type { GatewayReading, GatewayRouteDeps } from './gateway-deps.js';
import { keyBeside } from './http-cache/output-key.js';
import { recordLookup } from './record-lookup.js';
import { recordRefusal } from './record-refusal.js';
import { uploadedValue } from './uploaded-value.js';

/** Longest cache key, and longest namespace. */
const cacheKeyCharactersMax = 2048;

interface ValueView {
  headersOf?(details: CacheKey['details']): ResponseHeaders;
  /** Whether the blobs that the value refers to exist. If not, the lookup is a miss. Undefined if it refers to none. */
  readonly isUsable?: ((cacheKey: LiveCacheKey) => Promise<boolean>) | undefined;
}

type ReadValueDeps = Pick<
  GatewayRouteDeps,
  'blobs' | 'keyRecords' | 'random' | 'countLookup' | 'evictedKeys' | 'forwarded'
>;

/** All misses share one error, because its stack trace would cost more than the lookup. */
const miss = new CairnError('not_found', 'key not found');

function blobViewWith(headers?: ResponseHeaders): BlobView {
  // The key may be overwritten.
  return {
    contentType: 'application/octet-stream',
    headers: { 'cache-control': 'no-cache', ...headers },
    size: undefined,
  };
}

const valueView = blobViewWith();

/** Throws `invalid_argument` for a name that is empty or too long. */
function checkedName(name: CacheKeyName): CacheKeyName {
  const { length } = name.namespace + name.key;
  if (name.key === '' || length > cacheKeyCharactersMax) {
    throw new CairnError('invalid_argument', `the key must have 1 to ${cacheKeyCharactersMax} characters`);
  }
  return name;
}

/** Serves GET and HEAD. Throws `not_found` if the key is unknown, or its value is gone or damaged. */
export function readValue(
  deps: ReadValueDeps,
  exchange: Exchange,
  name: CacheKeyName,
  view: ValueView = {},
): Eventual<HttpResponse> {
  const keys = keysToRead(exchange.principal, checkedName(name));
  const { blobs: store, keyRecords, random } = deps;
  const { headersOf, isUsable } = view;
  // Most hits need only the start of the key's own record, which is in memory.
  const record =
    deps.forwarded || isUsable
      ? undefined
      : keyRecords.readNow?.(recordKeyOf(name), headersOf ? undefined : targetBytes);
  if (record === undefined) return findValue(deps, exchange, keys, view);
  const { hash } = decodeTarget(record);
  const blobView = headersOf ? blobViewWith(headersOf(decodeCacheKey(record)!.details)) : valueView;
  const hit = (response: HttpResponse) => {
    recordLookup(deps, exchange, name, { cacheKey: name }, exchange.method === 'GET');
    return response;
  };
  const serving = serveUnlessDamaged({ store, random }, exchange, hash, blobView);
  if (!(serving instanceof Promise)) return hit(serving);
  // If the value is gone, or the key deleted, a fallback may still hit.
  return serving.then(hit, (error: unknown) => missIfGone(error) ?? findValue(deps, exchange, keys, view));
}

async function findValue(
  deps: ReadValueDeps,
  exchange: Exchange,
  keys: readonly CacheKeyName[],
  { headersOf, isUsable = async () => true }: ValueView,
): Promise<HttpResponse> {
  const serve = ({ blob, details }: LiveCacheKey, store: KeyHit['blobs']) =>
    Promise.resolve(
      serveUnlessDamaged({ store, random: deps.random }, exchange, blob.hash, blobViewWith(headersOf?.(details))),
    ).catch(missIfGone);
  const open = async (cacheKey: LiveCacheKey) =>
    (await isUsable(cacheKey).catch(missIfGone)) ? serve(cacheKey, deps.blobs) : undefined;
  const isCounted = exchange.method === 'GET';
  const hit =
    deps.forwarded &&
    (await deps.forwarded.findHit(keys, { ...lookupOf(exchange), range: expectedRange(exchange), isCounted }));
  const outcome = await (hit === undefined
    ? firstHit(deps, keys, open)
    : openForwarded(hit, ({ cacheKey, blobs }) => serve(cacheKey, blobs)));
  recordLookup(deps, exchange, keys[0]!, outcome, isCounted);
  if (typeof outcome === 'string') throw miss;
  return outcome.opened;
}

export function lookupOf({
  principal,
  protection,
}: { readonly principal: Principal } & Pick<KeyLookup, 'protection'>): KeyLookup {
  return { protection, readsAllObjects: !needsName(principal, 'read') };
}

/** Returns, in order, the keys whose values exist. */
export async function readStoredKeys(
  { keyRecords, blobs, forwarded }: Pick<GatewayReading, 'keyRecords' | 'blobs' | 'forwarded'>,
  names: readonly CacheKeyName[],
  options?: StatOptions,
): Promise<(LiveCacheKey | undefined)[]> {
  const found = await Promise.all(names.map((name) => lookUpCacheKey(keyRecords, name)));
  const hashes = found.flatMap((cacheKey) => (cacheKey ? [cacheKey.blob.hash] : []));
  // A tier finds a record only together with its blob.
  if (forwarded !== undefined || hashes.length === 0) return found;
  const stats = (await blobs.stat(hashes, options)).values();
  return found.map((cacheKey) => cacheKey && stats.next().value && cacheKey);
}

/** A value that a tier cannot fetch in an outage is a miss too. */
function missIfGone(error: unknown): undefined {
  if (errorReason(error) !== 'upstream_away' && errorCode(error) !== 'not_found') throw error;
}

/** The files of a Nix cache refer to each other, and Nix remembers what it has uploaded. They get leases. */
const linkedKey = /\/nar\/[^/]+$|\.narinfo$/;

/** Stores the request body under the key. */
export async function writeValue(
  deps: GatewayRouteDeps,
  exchange: Exchange,
  name: CacheKeyName,
  options: Pick<ValueOptions, 'details' | 'mustBeNew'> = {},
): Promise<void> {
  authorizeKey(exchange.principal, 'write', checkedName(name));
  const { size, pieces } = uploadedValue(exchange);
  const isValue = !linkedKey.test(`${name.namespace}/${name.key}`) || undefined;
  const written = writtenBy(exchange.principal, name);
  // The parser first passes on the body that came with the headers. Streaming that would cost more than storing it.
  await Promise.resolve();
  const whole = deps.forwarded ? undefined : takeBufferedBody(exchange, size);
  const quota = quotaOfName(exchange.principal, nameOfKey(name));
  const signal = whole ? undefined : exchange.signal;
  const put = (value: BlobSource) => deps.putValue(written, value, { signal, size, quota, isValue, ...options });
  // Only a value that is known to be small shares a sync with its key, and an encoded body does not state its size.
  try {
    await (isEncoded(exchange) && !deps.forwarded ? withWholeIfSmall(pieces, signal, put) : put(whole ?? pieces));
  } catch (error) {
    recordRefusal(deps, exchange.principal, name, error);
    const entry = goEntryKey(exchange.header(goActionHeader) ?? '');
    if (isGoEntryKey(entry)) recordRefusal(deps, exchange.principal, keyBeside(name, entry), error);
    throw error;
  }
}

/** Returns whether the key existed. If the principal is a tier, `callers` are those that it acts for. */
export function deleteValue(
  { forwarded, keyWriter }: GatewayRouteDeps,
  principal: Principal,
  name: CacheKeyName,
  callers: readonly string[] = [],
): Promise<boolean> {
  authorizeKey(principal, 'delete', name);
  return forwarded?.deleteKey(name, [principal.name, ...callers]) ?? keyWriter.delete(name);
}

/** Reports a full store as 413. After any other error, Turborepo would wait and retry. */
export function refuseWhenFull(error: Error): never {
  if (errorCode(error) !== 'no_space') throw error;
  throw new Refusal(error, {}, 413);
}
