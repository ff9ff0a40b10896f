// A cache key maps a namespace and a key to a blob and a few attributes. It is stored as a key record under a hash of
// both names; see docs/reference/formats.md. Replicas resolve conflicts by its timestamp (last writer wins). Deleting a
// key writes a tombstone: a cache key without a blob.

import { hash } from 'node:crypto';
import { type BlobHash, type Digest, hashesEqual, hashLength, hashOfKey, toDigest, toHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import { smallBytes } from '../../base/memory/small-bytes.js';
import {
  affectsKeys,
  httpResultKey,
  instanceNamespace,
  matchedNamespace,
  type NamespaceSettings,
  resultNamespaceOf,
  withoutGateway,
} from '../../base/names/namespace.js';
import { decodeWriter, encodeWriter, type Writer } from '../../base/names/writer.js';
import type { KeyReadOptions, KeyRecord, KeyRecordStore } from '../../base/store/key-record-store.js';
import { decodeTarget, encodeTarget, targetBytes } from './target.js';

export interface CacheKeyName {
  readonly namespace: string;
  readonly key: string;
}

/** A key, and the caller that writes it. */
export interface KeyWrite extends CacheKeyName {
  readonly writer?: Writer | undefined;
}

export interface CacheKey extends KeyWrite {
  /** Undefined in a tombstone. */
  readonly blob: Digest | undefined;
  /** Milliseconds since the Unix epoch. */
  readonly writtenAt: number;
  readonly details: Readonly<Record<string, string>>;
}

/** A cache key that is not a tombstone. Its blob may still be missing. */
export interface LiveCacheKey extends CacheKey {
  readonly blob: Digest;
}

/** The `details` of a tombstone. `quota` is the namespace that was above its quota. */
export type Removal = { readonly cause: 'deleted' } | { readonly cause: 'quota'; readonly quota: string };

type KeyJson = Pick<CacheKey, 'namespace' | 'key' | 'details'> & { readonly by?: unknown };

const textDecoder = new TextDecoder();
const headBytes = targetBytes + 8;
const nowhere = toDigest(toHash(new Uint8Array(hashLength)), 0);

/** Uses SHA-512/256, which names no blobs, so that no content hash can collide with the key. */
export function recordKeyOf({ namespace, key }: CacheKeyName): BlobHash {
  return hashOfKey(hash('sha512-256', `${namespace}\0${key}`, 'binary'));
}

/** Throws `invalid_argument` if the record would exceed `keyRecordBytesMax`. */
export function encodeCacheKey({ blob = nowhere, writtenAt, namespace, key, details, writer }: CacheKey): Uint8Array {
  const text = Buffer.from(JSON.stringify({ namespace, key, details, by: encodeWriter(writer) }));
  if (headBytes + text.length > storeLimits.keyRecordBytesMax) {
    throw new CairnError(
      'invalid_argument',
      `a key and its attributes must total at most ${storeLimits.keyRecordBytesMax} bytes`,
    );
  }
  const bytes = smallBytes(headBytes + text.length);
  bytes.set(encodeTarget(blob));
  new DataView(bytes.buffer, bytes.byteOffset).setBigUint64(targetBytes, BigInt(writtenAt), true);
  bytes.set(text, headBytes);
  return bytes;
}

/** Whether a client has deleted the key, and one of its blobs may have no removal record: see `removed-blobs.ts`. */
export function lacksRemovalRecords({ details }: CacheKey): boolean {
  return details.blobs !== 'recorded' && details.cause !== 'quota';
}

/** The record that replaces a key. Its `details` have as much of the removal as fits. */
export function tombstoneOf(
  replaced: CacheKey,
  now: number,
  removal: Removal | undefined,
  areBlobsRecorded = false,
): KeyRecord {
  const { namespace, key } = replaced;
  const writtenAt = Math.max(now, replaced.writtenAt + 1);
  const encode = (details: CacheKey['details']) => ({
    key: recordKeyOf(replaced),
    bytes: encodeCacheKey({ namespace, key, blob: undefined, details, writtenAt }),
  });
  const recorded = areBlobsRecorded ? [{ ...removal, blobs: 'recorded' }] : [];
  for (const details of [...recorded, ...(removal ? [removal, { cause: removal.cause }] : [])]) {
    try {
      return encode(details);
    } catch {
      // The key leaves too little space.
    }
  }
  return encode({});
}

/** Returns undefined if the record is an alias. */
export function decodeCacheKey(bytes: Uint8Array): CacheKey | undefined {
  if (!isCacheKey(bytes.length)) return undefined;
  const { namespace, key, details, by } = JSON.parse(textDecoder.decode(bytes.subarray(headBytes))) as KeyJson;
  const blob = deletedAt(bytes) === undefined ? decodeTarget(bytes) : undefined;
  return { blob, writtenAt: timeOf(bytes), namespace, key, details, writer: decodeWriter(by) };
}

/** Returns a tombstone's timestamp, or undefined for any other record. */
export function deletedAt(record: Uint8Array): number | undefined {
  const isTombstone = isCacheKey(record.length) && hashesEqual(record, nowhere.hash);
  return isTombstone ? timeOf(record) : undefined;
}

/** Distinguishes cache keys from aliases by the size of the record. */
export function isCacheKey(keyRecordBytes: number): boolean {
  return keyRecordBytes > headBytes;
}

/** Last writer wins, with ties broken by the bytes so that all nodes agree. Aliases of one key never conflict. */
export function isLater(record: Uint8Array, other: Uint8Array): boolean {
  const difference = timeOf(record) - timeOf(other);
  return difference === 0 ? Buffer.compare(record, other) > 0 : difference > 0;
}

/** Returns a cache key's timestamp (Unix milliseconds by the writer's clock), or 0 for an alias. */
export function timeOf(record: Uint8Array): number {
  return isCacheKey(record.length)
    ? Number(new DataView(record.buffer, record.byteOffset).getBigUint64(targetBytes, true))
    : 0;
}

/** Returns the latest record under the name, which may be a tombstone. */
export async function findCacheKey(
  keyRecords: Pick<KeyRecordStore, 'read'>,
  name: CacheKeyName,
  options?: KeyReadOptions,
): Promise<CacheKey | undefined> {
  const [record] = await keyRecords.read([recordKeyOf(name)], options);
  return record && decodeCacheKey(record);
}

/** Returns undefined for a missing or deleted key. Callers must treat a missing blob as a miss too. */
export async function readCacheKey(
  keyRecords: Pick<KeyRecordStore, 'read'>,
  name: CacheKeyName,
  options?: KeyReadOptions,
): Promise<LiveCacheKey | undefined> {
  const cacheKey = await findCacheKey(keyRecords, name, options);
  return cacheKey?.blob && (cacheKey as LiveCacheKey);
}

export const asLookup: KeyReadOptions = { missesIfCutOff: true };

/** Like `readCacheKey`, for a client's lookup. A write or a delete must not rely on its miss. */
export function lookUpCacheKey(keyRecords: KeyRecordStore, name: CacheKeyName): Promise<LiveCacheKey | undefined> {
  return readCacheKey(keyRecords, name, asLookup);
}

const grpcResultKey = /^\d+\/([0-9a-f]{64})\/\d+$/;

/**
 * The name under which a Bazel action result is stored for all protocols: `ac/HASH` in `bazel/INSTANCE`. gRPC calls it
 * `FUNCTION/HASH/SIZE`, and the `http` gateway `INSTANCE/ac/HASH`. Undefined for any other key.
 */
function sharedResultName({ namespace, key }: CacheKeyName): CacheKeyName | undefined {
  if (namespace.startsWith('bazel/')) {
    const hex = key.startsWith('ac/') ? key.slice(3) : grpcResultKey.exec(key)?.[1];
    return hex === undefined ? undefined : resultName(withoutGateway(namespace), hex);
  }
  const shared = resultNamespaceOf(namespace, key);
  return shared === undefined ? undefined : { namespace: shared, key: `ac/${key.slice(-2 * hashLength)}` };
}

export function resultName(instance: string, hex: string): CacheKeyName {
  return { namespace: instanceNamespace(instance), key: `ac/${hex}` };
}

/** What the `http` gateway calls the result that has this shared name. Undefined for any other name. */
export function httpResultName({ namespace, key }: CacheKeyName): CacheKeyName | undefined {
  const isShared = namespace.startsWith('bazel/') && !namespace.startsWith('bazel//') && httpResultKey.test(key);
  return isShared && key.startsWith('ac/') ? httpKeyAt(`${withoutGateway(namespace)}/${key}`) : undefined;
}

/** The name of the record that holds a key's value. It is the same object unless the key is an action result of another name. */
export function storedNameOf(name: CacheKeyName): CacheKeyName {
  const shared = sharedResultName(name);
  return shared === undefined || (shared.key === name.key && shared.namespace === name.namespace) ? name : shared;
}

/** The key's record under another of its names. */
export function renamedRecord(record: Uint8Array, { namespace, key }: CacheKeyName): Uint8Array {
  return encodeCacheKey({ ...decodeCacheKey(record)!, namespace, key });
}

function httpKeyAt(path: string): CacheKeyName {
  const [first, ...rest] = path.split('/');
  return { namespace: `http/${first}`, key: rest.join('/') };
}

/**
 * The name that rights and settings see. A key's own namespace is its gateway and what the tool calls an instance or a
 * team. The `http` gateway takes only one segment for that, so there the key continues the name. An action result has
 * the name of its instance in every protocol.
 */
export function nameOfKey(name: CacheKeyName): string {
  if (!name.namespace.startsWith('http/')) return withoutGateway(name.namespace);
  const shared = sharedResultName(name);
  return shared ? withoutGateway(shared.namespace) : `${withoutGateway(name.namespace)}/${name.key}`;
}

/**
 * The innermost namespace with settings for keys that has this key of the `http` gateway, such as `http/web/pr/7`. Undefined if that
 * is the key's own namespace. The other gateways need no such split, since they take the whole path for the namespace.
 */
export function innerNamespaceOf(all: readonly NamespaceSettings[], cacheKey: CacheKeyName): string | undefined {
  if (all.length === 0 || !cacheKey.namespace.startsWith('http/')) return undefined;
  const name = nameOfKey(cacheKey);
  let inner = '';
  for (const settings of all) {
    const matched = (affectsKeys(settings) && matchedNamespace(settings, name)) || name;
    if (matched.length > inner.length && matched !== name) inner = matched;
  }
  return inner.includes('/') ? `http/${inner}` : undefined;
}

/** The key of the same gateway that has this name. */
export function keyNamed({ namespace, key }: CacheKeyName, name: string): CacheKeyName {
  const gateway = namespace.slice(0, namespace.indexOf('/') + 1);
  if (gateway === 'bazel/') return { namespace: instanceNamespace(name), key };
  if (gateway !== 'http/') return { namespace: gateway + name, key };
  const shared = sharedResultName({ namespace, key });
  return httpKeyAt(shared ? `${name}/${shared.key}` : name);
}

/**
 * The key as a listing of the namespace shows it, if it is in there: `pr/7/k` of `http/web` is `k` of `http/web/pr/7`.
 * An action result is in the namespaces of both gateways.
 */
export function asKeyOf<Key extends CacheKeyName>(namespace: string, cacheKey: Key): Key | undefined {
  if (cacheKey.namespace === namespace) return cacheKey;
  const isHttp = namespace.startsWith('http/');
  const name = (isHttp ? httpResultName(cacheKey) : sharedResultName(cacheKey)) ?? cacheKey;
  if (name.namespace === namespace) return { ...cacheKey, ...name };
  if (!isHttp || !namespace.startsWith(`${name.namespace}/`)) return undefined;
  const folder = `${namespace.slice(name.namespace.length + 1)}/`;
  return name.key.startsWith(folder) ? { ...cacheKey, namespace, key: name.key.slice(folder.length) } : undefined;
}
