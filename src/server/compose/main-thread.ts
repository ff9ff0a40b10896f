// How the server is put together, from the store up to the request listeners, a step a paragraph. Nothing listens yet, and nothing
// here has a default: see `config.ts`. Whatever a step opens is closed in the reverse order, also when a later step fails.

import { type Accounts, openAccounts } from '../../api/auth/accounts.js';
import { passwordCost } from '../../api/auth/password-hasher.js';
import { ServingState } from '../../api/common/serving-state.js';
import { connectionsIn, createMetrics, type Snapshot } from '../../api/metrics/metrics.js';
import { TransportTokens } from '../../api/rpc/call/transport-tokens.js';
import { BackgroundTime } from '../../base/async/background-time.js';
import { ByteBudget } from '../../base/async/byte-budget.js';
import type { Clock } from '../../base/clock.js';
import type { BlobHash } from '../../base/digest.js';
import { limits } from '../../base/limits.js';
import { diskSpaceOf } from '../../base/node/disk-space.js';
import type { Random } from '../../base/random.js';
import type { CallTracer } from '../../lib/trace/call-tracer.js';
import { BucketStore } from '../../store/bucket/bucket-store.js';
import { LocalStore } from '../../store/cas/local-store.js';
import { MeteredStore } from '../../store/cas/metered-store.js';
import { Leases } from '../../store/gc/leases.js';
import { composeCopies } from '../backend/replication.js';
import type { ServerConfig } from '../config/config.js';
import type { createLogger } from '../config/logger.js';
import { HealthMonitor } from '../health/health-monitor.js';
import { Closers } from '../open/closers.js';
import { openBucket } from '../open/open-bucket.js';
import { openCache } from '../open/open-cache.js';
import { type OpenedStores, openServedStores } from '../open/open-stores.js';
import { newSharedNumbers, type Sharing } from '../threads/worker-services.js';
import { openNodes } from './cluster.js';
import { composeGateways, keepsKeyValues } from './gateways.js';
import { composeFaces, type Faces } from './handlers.js';
import { composeHealth, diskReporter } from './health.js';
import { composeFiles, type FilesComposition } from './names.js';
import { composeRetention, hasKeyRecords, type RetentionComposition } from './retention.js';
import { composeScrubber } from './scrubber.js';

export interface ComposeDeps {
  readonly config: ServerConfig;
  readonly logger: ReturnType<typeof createLogger>;
  readonly clock: Clock;
  readonly random: Random;
  /** Undefined where no traces are wanted. */
  readonly tracer: CallTracer | undefined;
  /** Connections open now, on all ports. */
  connections(): number;
  /** The metrics of all workers. */
  workerSnapshots(): Promise<readonly Snapshot[]>;
  /** Workers that have died since the start. */
  workerDeaths(): number;
  /** By the monotonic clock. */
  lastWorkerDeathAt(): number | undefined;
  /** Told which peers the server waits for. */
  onWaiting(peers: readonly string[]): void;
}

export interface Composition extends Pick<Faces, 'http' | 'shutdown' | 'listenersFor'> {
  /** What workers are given and may ask; undefined over a store that cannot be shared. */
  readonly sharing: Sharing | undefined;
  readonly accounts: Pick<Accounts, 'exist'>;
  /** To be called when this node can be reached at the address. */
  join(url: string): Promise<void>;
  readonly serving: ServingState;
  /** Closes the store and all that stands on it. */
  close(): Promise<void>;
}

export async function compose(deps: ComposeDeps): Promise<Composition> {
  const closers = new Closers();
  try {
    return await composeWith(deps, closers);
  } catch (error) {
    await closers.close().catch(() => {});
    throw error;
  }
}

async function composeWith(deps: ComposeDeps, closers: Closers): Promise<Composition> {
  const { config, logger, clock, random, tracer, connections, workerSnapshots, lastWorkerDeathAt } = deps;
  const common = { config, logger, clock, random, tracer };
  const serving = new ServingState();
  const onWaiting = (peers: readonly string[]) => {
    serving.awaited = peers;
    deps.onWaiting(peers);
  };
  const monitor = new HealthMonitor({ nodeId: config.nodeId, serving, clock });
  closers.add(() => monitor.close());
  const cache = openCache(common);
  const numbers = newSharedNumbers(cache?.leases);
  // Steps before them ask these two, when all is put together or being closed.
  let retention: RetentionComposition | undefined;
  let files: FilesComposition | undefined;

  // Blobs and metadata. Other nodes may ask before there are clients here.
  const findHeld = async (some: readonly BlobHash[]) => (await retention?.retaining.findHeld(some)) ?? [];
  const setReadOnly = diskReporter(monitor);
  const { bucket } = config;
  const {
    store: own,
    metadata,
    knownMetadata,
  }: OpenedStores = bucket === undefined
    ? await openServedStores({ ...common, setReadOnly, onWaiting, quota: cache?.evictor })
    : await openBucket({ ...common, setReadOnly, onWaiting, monitor, bucket, findHeld, use: cache?.use });
  const { kv, members } = metadata;
  closers.add(() => (retention?.retaining ?? own).close());
  closers.add(() => metadata.close());

  // Who may come in: people and other nodes.
  const accounts = await openAccounts({
    ...{ kv, clock, random, logger, passwordCost },
    onExist: () => Atomics.store(numbers.accountsExist, 0, 1),
    onInvalidate: () => Atomics.add(numbers.credentialGeneration, 0, 1),
    onKeysRead: () => Atomics.add(numbers.keyTurn, 0, 1),
  });
  closers.add(() => accounts.close());

  // The other nodes, and copies of blobs on them.
  const keyTurn = () => Atomics.load(numbers.keyTurn, 0);
  const nodes = await openNodes({ ...common, kv, signed: accounts.signed, keyTurn });
  closers.add(() => nodes.close());
  closers.add(() => files?.cluster.cluster.close());
  const copies =
    config.meta === 'level' || !(own instanceof LocalStore)
      ? undefined
      : await composeCopies({
          ...{ ...common, kv, store: own, keyRecords: own.keyRecords, opened: nodes, members, findHeld },
          leases: cache && new Leases(cache.leases),
          pendingDeletesCount: numbers.sweeps,
          onReplicated: () => Atomics.store(numbers.isReplicated, 0, 1),
        });
  closers.add(() => copies?.close());

  // What is counted, and what looks at old blobs.
  const background = new BackgroundTime(clock);
  const scrub = await composeScrubber({ ...common, background, store: own });
  closers.add(() => scrub?.scrubber.close());
  const health = await composeHealth({
    ...{ ...common, monitor, serving, own, metadata, nodes, copies, cache, scrub, lastWorkerDeathAt },
  });
  const tokens = new TransportTokens({ clock, random, nodeId: Buffer.from(random.bytes(2)).readUInt16BE() });
  const metrics = createMetrics({
    connections,
    once: {
      usage: () => own.usage(),
      scrub: scrub && (() => scrub.scrubber.state),
      difference: own instanceof BucketStore ? () => own.difference : undefined,
      cacheReads: own instanceof BucketStore ? () => own.cacheReads : undefined,
      health: () => health.localReport(),
      isReadOnly: () => serving.reason !== undefined,
      freeBytes: config.store === undefined ? async () => (await diskSpaceOf(config.data)).freeBytes : undefined,
      ignoredTokens: () => tokens.ignoredCount,
      workerDeaths: deps.workerDeaths,
      others: workerSnapshots,
    },
  });

  // Which blobs stay.
  const isReplicated = () => (bucket !== undefined && config.meta !== 'level') || copies?.isReplicated === true;
  const scansAll = () => !isReplicated() || files?.cluster.member.turn !== undefined;
  retention = await composeRetention({
    ...{ ...common, background, kv, knownMetadata, own, nodes, copies, cache, numbers, closers, scansAll, monitor },
  });
  const { retaining, isShared } = retention;

  // Files, trees and streams, over all that lies below.
  const budget = new ByteBudget(limits.streamBudgetBytes, numbers.budgetBytes);
  files = await composeFiles({
    ...{ ...common, kv, budget, nodes, own, copies, closers, isReplicated, health, monitor },
    store: new MeteredStore({ store: retaining, clock, observe: metrics.observeStore }),
    retention: retaining,
    refuseWrites() {
      if (copies?.isReplicated) nodes.nodes.refuseWritesOfAll();
      else nodes.nodes.refuseWrites(config.nodeId);
    },
    connections: async () => connections() + connectionsIn(await workerSnapshots()),
  });
  const { store, cluster, streams } = files;

  // What clients and other nodes talk to.
  const gateways = hasKeyRecords(own)
    ? composeGateways({
        ...{ ...common, own, copies, store, kv, nodes: nodes.nodes, retention: retaining, isShared },
        countLookup: (namespace, isHit) => metrics.observeLookup({ namespace, isHit }),
      })
    : undefined;
  closers.add(() => gateways?.close());
  const faces = composeFaces({
    ...{ ...common, serving, metrics, tokens, numbers, budget, own, metadata, accounts, nodes, copies, scrub },
    ...{ retention, files, gateways, closers },
  });

  // Readers and publishers go on at other nodes, and do not hold up the drain. The other nodes cannot reach this one any more.
  const leaveWhenDraining = () => {
    if (serving.status !== 'draining') {
      serving.changed.addEventListener('abort', leaveWhenDraining);
      return;
    }
    streams.leave();
    void cluster.member.close();
  };
  leaveWhenDraining();
  scrub?.scrubber.start();

  const { http, shutdown, listenersFor, admit, verifyNode } = faces;
  const sharedCopies = copies && {
    ...{ own: copies.own, addWriter: copies.addWriter, spread: copies.spread, kv },
    nodeToken: () => nodes.token.text(),
  };
  return {
    ...{ accounts, serving, http, shutdown, listenersFor },
    sharing:
      own instanceof LocalStore
        ? {
            ...{ store: own, retaining, numbers, maintenance: cluster.cluster, files: files.files },
            ...{ authorizer: accounts.authorizer, admit, verifyNode, copies: sharedCopies },
          }
        : undefined,
    async join(url) {
      await cluster.join(url, [...(copies?.capabilities ?? []), keepsKeyValues]);
      await copies?.start(cluster.member);
    },
    close: () => closers.close(),
  };
}
