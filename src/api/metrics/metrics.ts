// A server's Prometheus metrics. Each server has its own registry, so that several can run in one process.

import { AggregatorRegistry, Counter, collectDefaultMetrics, Gauge, type MetricObject, Registry } from 'prom-client';
import { SingleFlight } from '../../base/async/single-flight.js';
import type { ErrorCode } from '../../base/errors.js';
import { type HealthReport, healthStates } from '../../base/monitoring/health.js';
import { type Activity, sumOf } from '../../base/monitoring/history.js';
import type { StoreUsage } from '../../base/store/blob-store.js';
import type { TaskStatus } from '../../base/tasks/task-status.js';
import type { NamespacesUsage } from '../../names/cache-key/namespace-tally.js';
import type { QuotaEstimate } from '../../names/namespace/key-quotas.js';
import type { StoreOperation } from '../../store/cas/metered-store.js';
import type { ScrubState } from '../../store/cas/scrub/scrubber.js';
import type { Call } from '../common/call-log.js';
import { activityIn } from './activity.js';
import { cacheMetrics, type MeteredCache } from './cache-metrics.js';
import { CallTallies, type EngineTallies, OperationTallies } from './counters.js';
import {
  type CountLookup,
  innerPrefix,
  type Lookups,
  LookupTallies,
  listedPrefix,
  lookupsIn,
} from './lookup-tallies.js';
import { namespaceMetrics, quotaMetrics } from './namespace-metrics.js';
import type { ProbedCondition } from './outage-metrics.js';
import { taskMetrics } from './task-metrics.js';
import { addUpstreamMetrics, type UpstreamCounts } from './upstream-metrics.js';

export interface MetricsDeps {
  connections(): number;
  /** The sources of server-wide metrics. Set only on the main thread. */
  readonly once?: {
    usage(): Promise<StoreUsage>;
    /** Undefined if there is no scrubber. */
    readonly scrub?: (() => ScrubState) | undefined;
    /** The mismatches between the metadata and the bucket. Undefined without a bucket. */
    readonly difference?: (() => { readonly forgotten: number; readonly missing: number }) | undefined;
    /** The hits and misses of the bucket's local read cache. Undefined without a bucket. */
    readonly cacheReads?: (() => { readonly hits: number; readonly misses: number }) | undefined;
    /** The requests to the bucket and the database. */
    readonly engines?: Pick<EngineTallies, 'metrics'> | undefined;
    /** Undefined unless the server is a tier. */
    readonly upstream?: (() => UpstreamCounts) | undefined;
    /** Undefined unless the server is a cache. */
    readonly cache?: MeteredCache | undefined;
    /** True while the store loads its index, and a listing would wait. */
    readonly isUsageUnknown?: (() => boolean) | undefined;
    /** The last measurement of the namespaces, if this server has one to report. */
    namespaces?(): NamespacesUsage | undefined;
    quotas?(): readonly QuotaEstimate[];
    health(): Promise<HealthReport>;
    tasks(): readonly TaskStatus[];
    isReadOnly(): boolean;
    /** Undefined without a data directory. */
    readonly freeBytes?: (() => Promise<number>) | undefined;
    /** In Unix milliseconds. Undefined if the server has no such certificate. */
    readonly certificateEnd?: (() => number) | undefined;
    readonly peerCertificateEnd?: (() => number) | undefined;
    /** In Unix milliseconds. Resolves to undefined if the server never had a backup. */
    lastBackupAt?(): Promise<number | undefined>;
    /** The conditions that the probes show to everyone. */
    probedConditions?(): readonly ProbedCondition[];
    spooledBytes(): number;
    ignoredTokens(): number;
    workerDeaths(): number;
    /** The metrics of the other threads, which are added to these. */
    others?(): Promise<readonly Snapshot[]>;
  };
}

/** One thread's metrics as plain data. */
export type Snapshot = readonly MetricObject[];

/** Sums the counters and histograms of the snapshots, and drops the gauges. */
export async function sumOfCounters(snapshots: readonly Snapshot[]): Promise<Snapshot> {
  const counters = snapshots.map((snapshot) => snapshot.filter(({ type }) => String(type) !== 'gauge'));
  return AggregatorRegistry.aggregate(counters).getMetricsAsJSON();
}

export interface Metrics {
  readonly observeLookup: CountLookup;
  observeUnusableHit(namespace: string): void;
  /** An entry from Gradle was acknowledged, but not stored because of this error. */
  observeDiscard(code: ErrorCode): void;
  /** The lookups of all threads, by namespace: see `lookupsIn`. */
  lookups(splitsInner?: boolean): Promise<ReadonlyMap<string, Lookups>>;
  /** The totals of all threads. Unlike a scrape, this reads nothing but counters. */
  activity(): Promise<Activity>;
  observeCall(call: Call): void;
  observeStore(operation: StoreOperation): void;
  readonly contentType: string;
  snapshot(): Promise<Snapshot>;
  render(): Promise<string>;
  probedConditions(): readonly ProbedCondition[];
}

let processRegistry: Registry | undefined;

/** Memory, CPU, JavaScript garbage collection and event loop lag. Their samplers cannot be stopped, so a process has one set. */
function processMetrics(): Registry {
  if (processRegistry === undefined) {
    processRegistry = new Registry();
    collectDefaultMetrics({ register: processRegistry });
  }
  return processRegistry;
}

export function createMetrics({ connections, once }: MetricsDeps): Metrics {
  const registry = new Registry();
  const registers = [registry];
  const ofProcess = once === undefined ? new Registry() : processMetrics();

  const calls = new CallTallies();
  const operations = new OperationTallies();
  const [exported, lookups] = [new LookupTallies(), new LookupTallies(listedPrefix)];
  const innerLookups = new LookupTallies(innerPrefix);
  const lookupMetrics = () => [exported, lookups, innerLookups].flatMap((tallies) => tallies.metrics());
  const discards = new Counter({
    name: 'cairn_gradle_discarded_entries_total',
    help: 'Cache entries from Gradle that the server acknowledged but did not store, by error code.',
    labelNames: ['code'],
    registers,
  });
  /** A gauge that is read on every scrape. */
  const gauge = (name: string, help: string, read: () => number | Promise<number>) =>
    new Gauge({
      name,
      help,
      registers,
      async collect() {
        this.set(await read());
      },
    });
  gauge('cairn_connections', 'Open client connections.', connections);
  if (once !== undefined) {
    const { freeBytes, scrub, cacheReads, difference, certificateEnd, peerCertificateEnd } = once;
    gauge('cairn_store_blobs', 'Number of blobs in the store.', async () => (await once.usage()).blobs);
    gauge(
      'cairn_store_bytes',
      'Total size of all blobs in bytes, as clients read them.',
      async () => (await once.usage()).bytes,
    );
    gauge('cairn_store_stored_bytes', 'Bytes that the blobs take after compression and chunk sharing.', async () => {
      const { bytes, storedBytes = bytes } = await once.usage();
      return storedBytes;
    });
    gauge(
      'cairn_store_dead_bytes',
      'Bytes that deleted blobs still take, until compaction frees them.',
      async () => (await once.usage()).deadBytes ?? 0,
    );
    gauge(
      'cairn_store_stuck_bytes',
      'Dead bytes that compaction cannot free until damaged blobs are stored again or deleted.',
      async () => (await once.usage()).stuckBytes ?? 0,
    );
    gauge(
      'cairn_store_kept_bytes',
      'Bytes of deleted and repacked objects that the bucket keeps for --keep-deleted.',
      async () => (await once.usage()).keptBytes ?? 0,
    );
    gauge(
      'cairn_read_only',
      '1 while the server rejects writes, for example because its disk is full; otherwise 0.',
      () => Number(once.isReadOnly()),
    );
    addHealthGauges(registry, once.health);
    if (freeBytes !== undefined) {
      gauge('cairn_disk_free_bytes', 'Free space in bytes on the disk that holds the data directory.', freeBytes);
    }
    const spooled = 'Disk space in bytes that is reserved for the temporary files of slow RPC messages.';
    gauge('cairn_message_spool_bytes', spooled, once.spooledBytes);
    if (certificateEnd !== undefined) {
      const expiry = 'Unix time at which the certificate of --tls-cert expires.';
      gauge('cairn_tls_certificate_expiry_timestamp_seconds', expiry, () => certificateEnd() / 1000);
    }
    new Gauge({
      name: 'cairn_backup_completed_timestamp_seconds',
      help: 'Unix time at which the last complete backup of this deployment ended. Absent if it never had one.',
      registers,
      async collect() {
        const time = await once.lastBackupAt?.();
        if (time === undefined) this.remove();
        else this.set(time / 1000);
      },
    });
    if (peerCertificateEnd !== undefined) {
      const expiry = 'Unix time at which the certificate that this node presents to its peers expires.';
      gauge('cairn_peer_certificate_expiry_timestamp_seconds', expiry, () => peerCertificateEnd() / 1000);
    }
    if (scrub !== undefined) {
      const damaged = 'Blobs found to be damaged. They count as missing until they are stored again.';
      gauge('cairn_store_damaged_blobs', damaged, () => scrub().damaged);
      const unreadable = 'Blobs that could not be read from the disk when they were last scrubbed.';
      gauge('cairn_store_unreadable_blobs', unreadable, () => scrub().unreadable);
      const checked = 'Unix time since which every blob has been scrubbed; 0 until the first full pass completes.';
      gauge('cairn_store_checked_timestamp_seconds', checked, () => scrub().checkedSince / 1000);
    }
    if (cacheReads !== undefined) {
      new Counter({
        name: 'cairn_bucket_cache_reads_total',
        help: 'Reads of bucket objects, by outcome in the local disk cache (hit or miss).',
        labelNames: ['outcome'],
        registers,
        collect() {
          const { hits, misses } = cacheReads();
          this.reset();
          this.inc({ outcome: 'hit' }, hits);
          this.inc({ outcome: 'miss' }, misses);
        },
      });
    }
    if (once.upstream !== undefined) addUpstreamMetrics(registry, once.upstream);
    if (difference !== undefined) {
      const forgotten = 'Objects in the bucket that are unknown to the metadata, as after restoring older metadata.';
      gauge('cairn_bucket_forgotten_objects', forgotten, () => difference().forgotten);
      const missing = 'Objects that the metadata references but that are missing from the bucket.';
      gauge('cairn_bucket_missing_objects', missing, () => difference().missing);
    }
    new Counter({
      name: 'cairn_worker_deaths_total',
      help: 'Worker threads that died and had to be replaced.',
      registers,
      collect() {
        this.reset();
        this.inc(once.workerDeaths());
      },
    });
    const ignored = 'Unknown transport tokens that clients presented and the server ignored, since it started.';
    gauge('cairn_transport_tokens_ignored', ignored, () => once.ignoredTokens());
  }

  const snapshot = async (): Promise<Snapshot> => [
    ...calls.metrics(),
    ...operations.metrics(),
    ...lookupMetrics(),
    ...(once?.quotas === undefined ? [] : quotaMetrics(once.quotas())),
    ...(once?.cache === undefined ? [] : await cacheMetrics(once.cache, !once.isUsageUnknown?.())),
    ...(once === undefined ? [] : taskMetrics(once.tasks())),
    ...(once?.engines?.metrics() ?? []),
    ...(await registry.getMetricsAsJSON()),
  ];

  return {
    observeCall: (call) => calls.observe(call),
    observeStore: (operation) => operations.observe(operation),
    observeLookup(namespace, outcome, inner) {
      exported.observe(namespace, outcome);
      lookups.observe(namespace, outcome);
      if (inner !== undefined) innerLookups.observe(inner, outcome);
    },
    observeUnusableHit(namespace) {
      exported.observeUnusable(namespace);
      lookups.observeUnusable(namespace);
    },
    observeDiscard: (code) => discards.inc({ code }),
    lookups: async (splitsInner) =>
      lookupsIn([...lookupMetrics(), ...((await once?.others?.()) ?? []).flat()], splitsInner),
    async activity() {
      const others = ((await once?.others?.()) ?? []).flat();
      const local = (once?.cacheReads ?? once?.upstream)?.();
      const evicted = once?.cache?.counts;
      return sumOf([
        activityIn([...calls.metrics(), ...operations.metrics(), ...lookups.metrics(), ...others]),
        local ? { localHits: local.hits, localMisses: local.misses } : {},
        evicted ? { evictedBytes: evicted.bytes, evictedIdle: evicted.byIdleSeconds } : {},
      ]);
    },
    contentType: registry.contentType,
    probedConditions: () => once?.probedConditions?.() ?? [],
    snapshot,
    async render() {
      const usage = once?.namespaces?.();
      const all = [
        await snapshot(),
        usage === undefined ? [] : namespaceMetrics(usage),
        ...((await once?.others?.()) ?? []),
      ].map((metrics) => metrics.filter(({ name }) => !name.startsWith(listedPrefix)));
      return (await ofProcess.metrics()) + (await AggregatorRegistry.aggregate(all).metrics());
    },
  };
}

function addHealthGauges(registry: Registry, read: () => Promise<HealthReport>): void {
  // The registry collects both gauges at the same time, so they share one report.
  const reading = new SingleFlight<HealthReport>();
  const report = () => reading.run('', read);
  new Gauge({
    name: 'cairn_health',
    help: 'Health of each component (label part): 0 ok, 1 degraded, 2 unknown, 3 failing.',
    labelNames: ['part'],
    registers: [registry],
    async collect() {
      const { parts } = await report();
      this.reset();
      for (const [part, state] of Object.entries(parts)) this.set({ part }, healthStates.indexOf(state));
    },
  });
  new Gauge({
    name: 'cairn_health_condition',
    help: '1 for each active health condition. The node label is empty for a cluster-wide condition.',
    labelNames: ['part', 'code', 'state', 'node'],
    registers: [registry],
    async collect() {
      const { conditions } = await report();
      this.reset();
      for (const { part, code, state, node = '' } of conditions) this.set({ part, code, state, node }, 1);
    },
  });
}
