// Builds the gateways for build tools, and the SHA-256 index and cache keys that they use. Tiers in front of this
// server use the same keys.

import type { Accounts } from '../../api/auth/accounts.js';
import { cacheService } from '../../api/cache-entry/cache-service.js';
import { storedEntries } from '../../api/cache-entry/stored-entries.js';
import { isSameEntry } from '../../api/gateway/entry-outputs.js';
import type { GatewayChunks, GatewayDeps, GatewayReading, GatewayRpcDeps } from '../../api/gateway/gateway-deps.js';
import { enabledGateways } from '../../api/gateway/gateways.js';
import { isHit } from '../../api/gateway/is-hit.js';
import { packingStore } from '../../api/gateway/packing-store.js';
import { isSameResult } from '../../api/gateway/remote-execution/action-cache.js';
import type { RpcService } from '../../api/rpc/call/rpc-service.js';
import type { TierServiceDeps } from '../../api/tier/tier-service.js';
import { OpenUploads, type UploadFinder, type Uploads } from '../../api/uploads/open-uploads.js';
import { UploadRouter } from '../../api/uploads/upload-router.js';
import type { ByteBudget } from '../../base/async/byte-budget.js';
import { resultWithin } from '../../base/async/result-within.js';
import type { Clock } from '../../base/clock.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { isEntry } from '../../base/names/cache-entry.js';
import { WholeBlobs } from '../../base/node/whole-blobs.js';
import { uniqueName } from '../../base/random.js';
import type { NamedBlobs } from '../../base/store/blob-store.js';
import { mib } from '../../base/units.js';
import { ensureClusterId } from '../../cluster/cluster-id.js';
import { defaultChunking } from '../../format/chunk/chunking.js';
import { CacheKeyWriter, type CacheKeyWriterDeps } from '../../names/cache-key/cache-key-writer.js';
import { EvictedKeys } from '../../names/cache-key/evicted-keys.js';
import { LfsFilter } from '../../names/cache-key/lfs-filter.js';
import { LfsIndex } from '../../names/cache-key/lfs-index.js';
import { LfsLocks } from '../../names/cache-key/lfs-locks.js';
import { LfsObjects } from '../../names/cache-key/lfs-objects.js';
import { readRemovalTime } from '../../names/cache-key/removal-time.js';
import type { RemovedBlobs } from '../../names/cache-key/removed-blobs.js';
import { Sha256Store, type Sha256StoreDeps } from '../../names/cache-key/sha256-store.js';
import { storedLfsAccess } from '../../names/cache-key/stored-lfs-access.js';
import type { KeyQuotas } from '../../names/namespace/key-quotas.js';
import type { Savings } from '../../savings/savings.js';
import { capacityOf } from '../../store/eviction/evictor.js';
import { uploadPeers } from '../backend/upload-peers.js';
import { entryLimit } from '../backend/write-space.js';
import type { ServerConfig } from '../config/config.js';
import type { SharedGateways } from '../threads/worker-services.js';
import type { Foundation } from './foundation.js';

/** Temporary space for the interrupted uploads of all threads, and its limit as a part of a cache's size. */
const idleUploadsBytesMax = 16_384 * mib;
const idleUploadsCacheFraction = 0.05;
/** How long the response to a tier's probe waits for the time of the last removal. */
const removalTimeMillisecondsMax = 500;

export interface GatewaysDeps extends Foundation, Pick<CacheKeyWriterDeps, 'retention' | 'unneededFinder'> {
  readonly removedBlobs: RemovedBlobs | undefined;
  readonly keyQuotas: KeyQuotas;
  /** The full store stack, as clients use it. */
  readonly store: GatewayDeps['blobs'];
  readonly countLookup: GatewayDeps['countLookup'];
  countUnusable(namespace: string): void;
  readonly savings: Savings | undefined;
  /** Memory for streams. */
  readonly budget: ByteBudget;
}

export interface Gateways {
  /** What the gateways read and write, for the tiers in front of this server. */
  readonly keys: GatewayDeps;
  /** What workers need from the main thread. */
  readonly shared: SharedGateways;
  readonly uploads: GatewayDeps['uploads'];
  services(rpc: GatewayRpcDeps): RpcService[];
}

/** The blobs as gateways use them, in any thread. */
export function gatewayBlobs(deps: Sha256StoreDeps, wholeBlobs: WholeBlobs): Pick<GatewayReading, 'blobs' | 'sha256'> {
  return { blobs: packingStore(deps.store, wholeBlobs), sha256: packingStore(new Sha256Store(deps), wholeBlobs) };
}

/** Each thread has an equal share of the space for interrupted uploads. */
export function openUploads(
  { cache, workers }: Pick<ServerConfig, 'cache' | 'workers'>,
  clock: Clock,
  all: UploadFinder,
): Uploads {
  const ofCache = idleUploadsCacheFraction * (cache?.bytesMax ?? Number.POSITIVE_INFINITY);
  return { all, own: new OpenUploads(clock, Math.min(idleUploadsBytesMax, ofCache) / Math.max(1, workers), all) };
}

export function composeGateways(deps: GatewaysDeps): Gateways {
  const { config, random, backend, store, retention, clock, countLookup, removedBlobs } = deps;
  const { keyRecords } = backend;
  const wholeBlobs = new WholeBlobs(deps.budget);
  const { rules } = deps.namespaces;
  const keyWriter: CacheKeyWriter = new CacheKeyWriter({
    keyRecords,
    store,
    retention,
    isShared: () => backend.gc.twoPhaseDelete() !== undefined,
    sharesLog: () => backend.soleStore !== undefined,
    refuseWrites: deps.refuseWrites,
    clock,
    isCache: config.cache !== undefined,
    wholeBlobs,
    removedBlobs,
    unneededFinder: deps.unneededFinder,
    rules: {
      isWriteOnce: (name) => rules.isWriteOnce(name),
      isHit: (cacheKey) => isHit(gatewayDeps, cacheKey),
      isEquivalent: (cacheKey, value) =>
        isEntry(cacheKey)
          ? isSameEntry(gatewayDeps.blobs, cacheKey.blob, value)
          : isSameResult(gatewayDeps.blobs, cacheKey, value),
      onWritten: (cacheKey) => deps.keyQuotas.onWritten(cacheKey),
    },
  });
  const uploadRouter = new UploadRouter(uploadPeers(config, deps.nodeView), clock);
  const uploads = openUploads(config, clock, uploadRouter);
  uploadRouter.local.add(uploads.own);
  deps.closers.add(() => uploads.own.close());
  const { kv, logger } = deps;
  const filter = new LfsFilter(deps.numbers.lfsFilter);
  const index = new LfsIndex({
    kv,
    filter,
    onFailed: (err) => logger.warn({ err }, 'watching git-lfs objects failed'),
  });
  deps.closers.add(() => index.close());
  const lfsAccess = backend.upstreamLfsAccess ?? storedLfsAccess({ kv, index, filter, clock, random });
  const forwarded = backend.forwardedCalls?.(store, wholeBlobs);
  const gatewayDeps: GatewayDeps = {
    ...gatewayBlobs({ store, keyRecords, durability: config.durability }, wholeBlobs),
    ...(forwarded && { forwarded, sha256: packingStore(forwarded.sha256, wholeBlobs) }),
    keyRecords,
    countLookup,
    evictedKeys: new EvictedKeys(deps.numbers.evictedKeys, clock),
    keyWriter,
    uploads,
    wholeBlobs,
    putValue: (...write) => (forwarded ? forwarded.putValue(...write) : keyWriter.put(...write)),
    // A tier also passes on the blobs that it cannot copy.
    blobBytesMax:
      backend.hasOnlyCopies || config.cache === undefined
        ? protocolLimits.blobBytesMax
        : Math.min(
            protocolLimits.blobBytesMax,
            capacityOf(config.cache.bytesMax),
            config.cache.blobBytesMax ?? protocolLimits.blobBytesMax,
          ),
    cacheBytesMax: config.cache?.bytesMax,
    usage: async () => (backend.isUsageUnknown?.() ? undefined : backend.nodeStore.usage()),
    lfsObjects: new LfsObjects({ keyRecords, store, retention, kv, index, rules, removedBlobs }),
    lfsAccess,
    lfsLocks: new LfsLocks({ kv, clock, random, rules }),
    chunks: gatewayChunks(deps, lfsAccess),
    random,
    isEncrypted: config.tls !== undefined,
  };
  const { keyQuotas, countUnusable } = deps;
  const entries =
    forwarded?.entries ?? storedEntries({ kv, keyQuotas, storeLimit: entryLimit(config), ...gatewayDeps });
  const gateways = enabledGateways(config.gateways);
  return {
    keys: gatewayDeps,
    uploads,
    shared: { ...gatewayDeps, entries, entryCounts: { countLookup, countUnusable }, uploads: uploadRouter },
    services: (rpc) => [
      cacheService({ countUnusable, ...gatewayDeps }, entries),
      ...gateways.services(gatewayDeps, rpc),
    ],
  };
}

function gatewayChunks(deps: GatewaysDeps, lfsAccess: GatewayDeps['lfsAccess']): GatewayChunks {
  const { savings, store, config } = deps;
  return {
    averageChunkBytes: (savings ?? deps.tier?.upstream.contact.info)?.averageChunkBytes || defaultChunking.averageBytes,
    split: async (digest) => savings?.split(digest),
    splicing(lengths) {
      const splicing: NamedBlobs = {
        stat: (...blobs) => store.stat(...blobs),
        open: (hash) => store.open(hash),
        writeMany: (...blobs) => store.writeMany(...blobs),
        write: (source, options = {}) =>
          savings === undefined || source instanceof Uint8Array
            ? store.write(source, options)
            : savings.splice(source, lengths, options),
      };
      return {
        lfsAccess,
        blobs: splicing,
        // Without a budget, only a blob of one block bypasses the splice.
        sha256: packingStore(
          new Sha256Store({ keyRecords: deps.backend.keyRecords, store: splicing, durability: config.durability }),
          new WholeBlobs(),
        ),
      };
    },
  };
}

/** Builds what TierService needs. A tier passes on what its own upstream has reported. */
export async function composeTierCalls(
  { config, kv, clock, random, tier, namespaces }: Foundation,
  { keys }: Gateways,
  { authorizer, authenticator }: Pick<Accounts, 'authorizer' | 'authenticator'>,
): Promise<TierServiceDeps> {
  const common = { ...keys, authorizer, gateways: config.gateways };
  if (tier !== undefined) {
    const describe = () => {
      const { contact, writeFailure } = tier.upstream;
      return { ...contact.info, tierIds: [tier.id, ...contact.tierIds], isCutOff: writeFailure !== undefined };
    };
    return { ...common, describe, keysRemovedAt: async () => tier.upstream.contact.info.keysRemovedAt };
  }
  const fixed = {
    tierIds: [],
    isCutOff: false,
    durability: config.durability,
    clusterId: await ensureClusterId(kv, random),
    leaseSeconds: Math.min(config.cache?.keepSeconds ?? 0, 2 ** 32 - 1),
  };
  // The version starts from 0 in each process.
  const run = uniqueName(random);
  const describe = () => ({
    ...fixed,
    // An outdated catalog shows none, and a tier would refuse the readers that it knows for the whole outage.
    hasPublicNamespaces: !namespaces.catalog.isCurrent || namespaces.catalog.all.some(({ isPublic }) => isPublic),
    credentialsVersion: `${run}/${authenticator.version}`,
    lacksAccounts: authenticator.lacksAccounts && !authorizer.isOpen(),
  });
  // A cluster without a quorum must still respond to probes.
  const keysRemovedAt = () =>
    resultWithin(clock, removalTimeMillisecondsMax, readRemovalTime(keys.keyRecords)).catch(() => undefined);
  return { ...common, describe, keysRemovedAt };
}
