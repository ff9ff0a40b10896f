// The methods of cairn.v1.RetentionService that measure and delete cache keys.

import type { ServiceImpl } from '@connectrpc/connect';
import type { Clock } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import { storeLimits } from '../../../base/limits/store.js';
import { isWithin, withoutGateway } from '../../../base/names/namespace.js';
import { writerProperty } from '../../../base/names/writer.js';
import type { RetentionService } from '../../../gen/cairn/v1/retention_service_pb.js';
import { keyNamed, nameOfKey } from '../../../names/cache-key/cache-key.js';
import type { CacheKeyWriter } from '../../../names/cache-key/cache-key-writer.js';
import type { NamespaceMeter } from '../../../names/cache-key/namespace-meter.js';
import type { Namespaces } from '../../../names/cache-key/namespaces.js';
import { namespacesOf } from '../../auth/grants.js';
import { authorizeKey } from '../../auth/key-access.js';
import { toDigestMessage } from '../blobs/digest-message.js';
import { principalOf } from '../call/call-state.js';
import { untilDone } from '../call/until-done.js';

export interface CacheKeys {
  readonly namespaces: Pick<Namespaces, 'keys' | 'clear'>;
  readonly meter: Pick<NamespaceMeter, 'measure' | 'onCleared'>;
  readonly keyWriter: Pick<CacheKeyWriter, 'delete'>;
  /** This server's lookups since it started, by namespace. */
  lookups(): Promise<ReadonlyMap<string, { readonly hits: number; readonly misses: number }>>;
  /** Throws during maintenance. */
  refuseWrites(): void;
  /** Undefined unless the server is a cache. */
  readonly bytesMax: number | undefined;
}

export interface NamespaceCallsDeps {
  readonly cacheKeys: CacheKeys;
  readonly clock: Pick<Clock, 'after'>;
}

type Methods = 'measureNamespaces' | 'listCacheKeys' | 'clearNamespace' | 'deleteCacheKey';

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
    async *measureNamespaces(_request, context) {
      const within = namespacesOf(principalOf(context), 'read');
      const measuring = cacheKeys.meter.measure(context.signal, within);
      for await (const isDone of untilDone(measuring, clock)) if (!isDone) yield {};
      const [{ namespaces, totalBytes }, lookups] = await Promise.all([measuring, cacheKeys.lookups()]);
      const messages = namespaces.map(({ namespace: name, keys, bytes, aloneBytes }) => {
        const { hits = 0, misses = 0 } = (isWithin(within, withoutGateway(name)) && lookups.get(name)) || {};
        return {
          name,
          keyCount: BigInt(keys),
          blobBytes: BigInt(bytes),
          aloneBytes: BigInt(aloneBytes),
          hitCount: BigInt(hits),
          missCount: BigInt(misses),
        };
      });
      for (let at = 0; at < messages.length; at += protocolLimits.listPageCountDefault) {
        yield { namespaces: messages.slice(at, at + protocolLimits.listPageCountDefault) };
      }
      yield { totalBytes: BigInt(totalBytes), limitBytes: BigInt((within === undefined && cacheKeys.bytesMax) || 0) };
    },
    async *listCacheKeys({ namespace }, { signal }) {
      for await (const page of keysOf(namespace).namespaces.keys(namespace, { signal })) {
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
    async *clearNamespace({ namespace }, { signal }) {
      const { namespaces, meter, refuseWrites } = keysOf(namespace);
      let keyCount = 0;
      for await (keyCount of namespaces.clear(namespace, { signal })) yield { keyCount: BigInt(keyCount) };
      // A move that has begun meanwhile may have copied some of the keys.
      refuseWrites();
      meter.onCleared(namespace);
      yield { keyCount: BigInt(keyCount), done: true };
    },
    async deleteCacheKey({ namespace, key }, context) {
      authorizeKey(principalOf(context), 'delete', { namespace, key });
      const { keyWriter } = keysOf(namespace);
      if (key === '') throw new CairnError('invalid_argument', 'key must not be empty');
      if (await keyWriter.delete({ namespace, key })) return { deleted: true };
      // See `asKeyOf`.
      const stored = keyNamed({ namespace, key }, nameOfKey({ namespace, key }));
      return { deleted: namespace.startsWith('http/') && stored.key !== key && (await keyWriter.delete(stored)) };
    },
  };
}
