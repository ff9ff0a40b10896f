// The methods of cairn.v1.RetentionService that measure, explain and delete cache keys.

import type { ServiceImpl } from '@connectrpc/connect';
import type { Clock } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import { storeLimits } from '../../../base/limits/store.js';
import type { MissCause, MissLimit } from '../../../base/names/miss-cause.js';
import { hasGateway, isWithin, type NamespaceSettings, withoutGateway } from '../../../base/names/namespace.js';
import { type Writer, writerProperty } from '../../../base/names/writer.js';
import type { MeasureNamespacesRequest, RetentionService } from '../../../gen/cairn/v1/retention_service_pb.js';
import type { CacheKeyName } from '../../../names/cache-key/cache-key.js';
import type { CacheKeyWriter } from '../../../names/cache-key/cache-key-writer.js';
import { keySpellings } from '../../../names/cache-key/key-spellings.js';
import type { NamespaceMeter } from '../../../names/cache-key/namespace-meter.js';
import { type NamespaceTally, otherNamespaces } from '../../../names/cache-key/namespace-tally.js';
import type { Namespaces } from '../../../names/cache-key/namespaces.js';
import { namespacesOf } from '../../auth/grants.js';
import { authorizeKey, mayUseKey } from '../../auth/key-access.js';
import type { Principal } from '../../auth/principal.js';
import type { Lookups } from '../../metrics/lookup-tallies.js';
import type { Metrics } from '../../metrics/metrics.js';
import { toDigestMessage } from '../blobs/digest-message.js';
import { principalOf } from '../call/call-state.js';
import { untilDone } from '../call/until-done.js';

/** What a lookup of a key would find. Times are in Unix milliseconds. */
export interface KeyState extends CacheKeyName {
  /** Undefined for a hit. */
  readonly cause: MissCause | undefined;
  /** The value, and the existing blobs that it names. */
  readonly bytes?: number | undefined;
  readonly writtenAt?: number | undefined;
  readonly writer?: Writer | undefined;
  readonly usedAt?: number | undefined;
  readonly removedAt?: number | undefined;
  readonly refusedAt?: number | undefined;
  readonly limit?: MissLimit | undefined;
}

export interface CacheKeys {
  readonly namespaces: Pick<Namespaces, 'keys' | 'clear'>;
  readonly meter: Pick<NamespaceMeter, 'measure' | 'onCleared'>;
  readonly keyWriter: Pick<CacheKeyWriter, 'delete'>;
  /** This server's lookups since it started, by namespace. */
  readonly lookups: Metrics['lookups'];
  settings(): readonly NamespaceSettings[];
  /** The size of the blobs that are neither in the tally nor referenced by a name. 0 unless the server is a cache. */
  keylessBytes(tally: Pick<NamespaceTally, 'hasBlob'>, signal: AbortSignal): Promise<number>;
  explain(principal: Principal, printed: CacheKeyName, signal: AbortSignal): Promise<KeyState[]>;
  /** Throws during maintenance. */
  refuseWrites(): void;
  /** Undefined unless the server is a cache. */
  readonly bytesMax: number | undefined;
}

export interface NamespaceCallsDeps {
  readonly cacheKeys: CacheKeys;
  readonly clock: Pick<Clock, 'after' | 'now'>;
}

type Methods = 'measureNamespaces' | 'listCacheKeys' | 'clearNamespace' | 'explainCacheKey' | 'deleteCacheKey';

export function namespaceCalls({
  cacheKeys,
  clock,
}: NamespaceCallsDeps): Pick<ServiceImpl<typeof RetentionService>, Methods> {
  const keysOf = (namespace: string): CacheKeys => {
    if (namespace === '' || namespace.length > storeLimits.keyRecordBytesMax) {
      throw new CairnError('invalid_argument', `namespace must have 1 to ${storeLimits.keyRecordBytesMax} characters`);
    }
    return cacheKeys;
  };
  return {
    async *measureNamespaces(request, context) {
      const within = namespacesOf(principalOf(context), 'read');
      const measuring = measure(cacheKeys, request, within, context.signal);
      for await (const isDone of untilDone(measuring, clock)) if (!isDone) yield {};
      const { messages, totalBytes, keylessBytes } = await measuring;
      for (let at = 0; at < messages.length; at += protocolLimits.listPageCountDefault) {
        yield { namespaces: messages.slice(at, at + protocolLimits.listPageCountDefault) };
      }
      const limitBytes = BigInt((within === undefined && cacheKeys.bytesMax) || 0);
      yield { totalBytes: BigInt(totalBytes), limitBytes, keylessBytes: BigInt(keylessBytes) };
    },
    async explainCacheKey({ namespace, key }, context) {
      // Each key of such a namespace would look as if it had never been stored.
      if (!hasGateway(namespace)) {
        throw new CairnError(
          'invalid_argument',
          'namespace must start with its gateway: bazel/, http/, turbo/, nx/ or dir/',
        );
      }
      const states = await keysOf(namespace).explain(principalOf(context), checked({ namespace, key }), context.signal);
      return {
        keys: states.map(
          ({
            namespace,
            key,
            cause = '',
            bytes = 0,
            writtenAt = 0,
            usedAt = 0,
            removedAt = 0,
            refusedAt = 0,
            limit,
            writer,
          }) => ({
            namespace,
            key,
            missCause: cause,
            blobBytes: BigInt(bytes),
            writtenAtMs: BigInt(writtenAt),
            usedAtMs: BigInt(usedAt),
            removedAtMs: BigInt(removedAt),
            refusedAtMs: BigInt(refusedAt),
            ...(limit && {
              limit: { kind: limit.kind, namespace: limit.namespace ?? '', bytes: BigInt(limit.bytes ?? 0) },
            }),
            ...writerProperty(writer),
          }),
        ),
      };
    },
    async *listCacheKeys({ namespace }, { signal }) {
      const { namespaces } = keysOf(namespace);
      yield { beganAtMs: BigInt(clock.now()) };
      for await (const page of namespaces.keys(namespace, { signal })) {
        yield {
          keys: page.map(({ key, blob, writtenAt, writer }) => ({
            key,
            value: toDigestMessage(blob),
            writtenAtMs: BigInt(writtenAt),
            ...writerProperty(writer),
          })),
        };
      }
    },
    async *clearNamespace({ namespace, before }, { signal }) {
      const { namespaces, meter, refuseWrites } = keysOf(namespace);
      let keyCount = 0;
      const options = { signal, before: before === undefined ? undefined : Number(before) };
      for await (keyCount of namespaces.clear(namespace, options)) yield { keyCount: BigInt(keyCount) };
      // A move that has begun meanwhile may have copied some of the keys.
      refuseWrites();
      meter.onCleared(before === undefined ? namespace : undefined);
      yield { keyCount: BigInt(keyCount), done: true };
    },
    async deleteCacheKey({ namespace, key, anySpelling }, context) {
      const principal = principalOf(context);
      authorizeKey(principal, 'delete', { namespace, key });
      const { keyWriter } = keysOf(namespace);
      if (await keyWriter.delete(checked({ namespace, key }))) return { deleted: true };
      // The first spelling of an `http` key is the same key, under its outermost namespace.
      const others = keySpellings({ namespace, key })
        .slice(0, anySpelling ? undefined : Number(namespace.startsWith('http/')))
        .filter((each) => each.key !== key && mayUseKey(principal, 'delete', each));
      for (const each of others) if (await keyWriter.delete(each)) return { deleted: true };
      return { deleted: false };
    },
  };
}

function checked(name: CacheKeyName): CacheKeyName {
  if (name.key === '') throw new CairnError('invalid_argument', 'key must not be empty');
  return name;
}

/** The namespaces with keys come first, and then those that have only lookups. */
async function measure(
  cacheKeys: CacheKeys,
  { splitInner, measureKeyless }: MeasureNamespacesRequest,
  within: readonly string[] | undefined,
  signal: AbortSignal,
) {
  // A caller that may read only a part of an `http` namespace gets the rows of its inner namespaces.
  const isSplit = (name: string) => splitInner || !isWithin(within, name.split('/', 1)[0]!);
  const splitBy = cacheKeys.settings().filter(({ namespace }) => isSplit(namespace));
  const tally = await cacheKeys.meter.measure(signal, { within, splitBy: splitBy.length > 0 ? splitBy : undefined });
  const { namespaces, totalBytes } = tally.read();
  const keylessBytes = measureKeyless && within === undefined ? await cacheKeys.keylessBytes(tally, signal) : 0;
  const isVisible = (name: string) =>
    within === undefined || (name !== otherNamespaces && isWithin(within, withoutGateway(name)));
  const lookups = new Map<string, Lookups>();
  for (const splits of within === undefined || splitInner ? [splitInner] : [false, true]) {
    for (const [name, counts] of await cacheKeys.lookups(splits)) {
      if (isVisible(name) && isSplit(withoutGateway(name)) === splits) lookups.set(name, counts);
    }
  }
  const measured = new Set(namespaces.map(({ namespace }) => namespace));
  const empty = [...lookups.keys()].filter((name) => !measured.has(name)).sort();
  const rows = [...namespaces, ...empty.map((namespace) => ({ namespace, keys: 0, bytes: 0, aloneBytes: 0 }))];
  const messages = rows.map(({ namespace: name, keys, bytes, aloneBytes }) => {
    const { hits = 0, misses = 0, fallbackHits = 0, missCauses = {} } = lookups.get(name) ?? {};
    const causes = Object.entries<number>(missCauses).filter(([, count]) => count > 0);
    return {
      name,
      keyCount: BigInt(keys),
      blobBytes: BigInt(bytes),
      aloneBytes: BigInt(aloneBytes),
      hitCount: BigInt(hits),
      missCount: BigInt(misses),
      missCauses: Object.fromEntries(causes.map(([cause, count]) => [cause, BigInt(count)])),
      fallbackHitCount: BigInt(fallbackHits),
      hidesLookups: !isVisible(name),
    };
  });
  return { messages, totalBytes, keylessBytes };
}
