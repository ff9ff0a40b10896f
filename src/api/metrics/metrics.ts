// What can be counted about a server, in Prometheus' text form. Each server has its own registry, so that several live in one
// process without mixing.

import {
  AggregatorRegistry,
  Counter,
  collectDefaultMetrics,
  Gauge,
  type MetricObject,
  type MetricObjectWithValues,
  type MetricValue,
  Registry,
} from 'prom-client';
import type { StoreUsage } from '../../base/blob-store.js';
import { type HealthReport, healthStates } from '../../base/health.js';
import { limits } from '../../base/limits.js';
import type { StoreOperation } from '../../store/cas/metered-store.js';
import type { ScrubState } from '../../store/cas/scrub/scrubber.js';
import type { Call } from '../common/call-log.js';
import { CallTallies, OperationTallies } from './counters.js';

export interface MetricsDeps {
  /** Connections open now. */
  connections(): number;
  /** What exists once in a server; undefined in all threads but its main one. */
  readonly once?: {
    usage(): Promise<StoreUsage>;
    /** What the look at old blobs has found; undefined where nobody looks. */
    readonly scrub?: (() => ScrubState) | undefined;
    /** How far the metadata and an object store differ; undefined where blobs are elsewhere. */
    readonly difference?: (() => { readonly forgotten: number; readonly missing: number }) | undefined;
    /** How often the cache on the disk had what was read of an object store; undefined where blobs are elsewhere. */
    readonly cacheReads?: (() => { readonly hits: number; readonly misses: number }) | undefined;
    health(): Promise<HealthReport>;
    /** Whether it takes no writes, as on a full disk. */
    isReadOnly(): boolean;
    /** What the disk of the data directory has left; undefined where there is none. */
    readonly freeBytes?: (() => Promise<number>) | undefined;
    /** Unknown transport tokens that were presented and ignored since the start. */
    ignoredTokens(): number;
    /** Worker threads that have died since the start. */
    workerDeaths(): number;
    /** What the other threads have counted, to be added. */
    others?(): Promise<readonly Snapshot[]>;
  };
}

/** All that was counted, as plain data. */
export type Snapshot = readonly MetricObject[];

/** Connections that were open on all threads together. */
export function connectionsIn(snapshots: readonly Snapshot[]): number {
  const gauges = snapshots.flat().filter(({ name }) => name === connectionsName);
  const values = gauges.flatMap((gauge) => (gauge as MetricObjectWithValues<MetricValue<string>>).values);
  return values.reduce((sum, { value }) => sum + value, 0);
}

/** The counters and histograms of these snapshots added up, without the gauges. */
export async function sumOfCounters(snapshots: readonly Snapshot[]): Promise<Snapshot> {
  const counters = snapshots.map((snapshot) => snapshot.filter(({ type }) => String(type) !== 'gauge'));
  return AggregatorRegistry.aggregate(counters).getMetricsAsJSON();
}

/** What somebody looked for under a key that a build tool has chosen. */
export interface KeyLookup {
  readonly namespace: string;
  readonly isHit: boolean;
}

export interface Metrics {
  observeLookup(lookup: KeyLookup): void;
  observeCall(call: Call): void;
  observeStore(operation: StoreOperation): void;
  readonly contentType: string;
  snapshot(): Promise<Snapshot>;
  render(): Promise<string>;
}

const connectionsName = 'cairn_connections';

export function createMetrics({ connections, once }: MetricsDeps): Metrics {
  const registry = new Registry();
  const registers = [registry];
  // Of the process as a whole: memory, CPU, garbage collection and the lag of the event loop.
  const ofProcess = new Registry();
  if (once !== undefined) collectDefaultMetrics({ register: ofProcess });

  const calls = new CallTallies();
  const operations = new OperationTallies();
  const keyLookups = new Counter({
    name: 'cairn_key_lookups_total',
    help: 'Keys that build tools looked for, by namespace and outcome: hit or miss.',
    labelNames: ['namespace', 'outcome'],
    registers,
  });
  const namespaces = new Set<string>();
  /** Read anew for each answer. */
  const gauge = (name: string, help: string, read: () => number | Promise<number>) =>
    new Gauge({
      ...{ name, help, registers },
      async collect() {
        this.set(await read());
      },
    });
  gauge(connectionsName, 'Open client connections.', connections);
  if (once !== undefined) {
    const { freeBytes, scrub, cacheReads, difference } = once;
    gauge('cairn_store_blobs', 'Blobs in the store.', async () => (await once.usage()).blobs);
    gauge('cairn_store_bytes', 'Sum of the sizes of all blobs.', async () => (await once.usage()).bytes);
    gauge('cairn_read_only', '1 while the server takes no writes, as on a full disk.', () => Number(once.isReadOnly()));
    addHealthGauges(registry, once.health);
    if (freeBytes !== undefined) {
      gauge('cairn_disk_free_bytes', 'What the disk of the data directory has left.', freeBytes);
    }
    if (scrub !== undefined) {
      const damaged = 'Blobs that are damaged, and missing until they are stored again.';
      gauge('cairn_store_damaged_blobs', damaged, () => scrub().damaged);
      const unreadable = 'Blobs that the disk could not read when they were last checked.';
      gauge('cairn_store_unreadable_blobs', unreadable, () => scrub().unreadable);
      const checked = 'Unix time since which all blobs have been checked; 0 before the first round is over.';
      gauge('cairn_store_checked_timestamp_seconds', checked, () => scrub().checkedSince / 1000);
    }
    if (cacheReads !== undefined) {
      new Counter({
        name: 'cairn_bucket_cache_reads_total',
        help: 'Reads of objects, by whether the cache on the disk had them: hit or miss.',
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
    if (difference !== undefined) {
      const forgotten = 'Objects in the bucket that the metadata has forgotten.';
      gauge('cairn_bucket_forgotten_objects', forgotten, () => difference().forgotten);
      const missing = 'Objects that the metadata names, and that are not in the bucket.';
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
    const ignored = 'Unknown transport tokens that were presented and ignored.';
    gauge('cairn_transport_tokens_ignored', ignored, () => once.ignoredTokens());
  }

  const snapshot = async (): Promise<Snapshot> => [
    ...calls.metrics(),
    ...operations.metrics(),
    ...(await registry.getMetricsAsJSON()),
  ];

  return {
    observeCall: (call) => calls.observe(call),
    observeStore: (operation) => operations.observe(operation),
    observeLookup({ namespace, isHit }) {
      // Clients choose namespaces, and each that is counted by itself stays in memory.
      const hasSpace =
        namespaces.size < limits.namespacesCountedMax && namespace.length <= limits.countedNamespaceCharactersMax;
      const isNamed = namespaces.has(namespace) || hasSpace;
      if (isNamed) namespaces.add(namespace);
      keyLookups.inc({ namespace: isNamed ? namespace : 'others', outcome: isHit ? 'hit' : 'miss' });
    },
    contentType: registry.contentType,
    snapshot,
    async render() {
      const all = [await snapshot(), ...((await once?.others?.()) ?? [])] as MetricObject[][];
      return (await ofProcess.metrics()) + (await AggregatorRegistry.aggregate(all).metrics());
    },
  };
}

function addHealthGauges(registry: Registry, read: () => Promise<HealthReport>): void {
  // The registry collects both gauges at the same time, so they share one report.
  let reading: Promise<HealthReport> | undefined;
  const report = () => {
    reading ??= read().finally(() => {
      reading = undefined;
    });
    return reading;
  };
  new Gauge({
    name: 'cairn_health',
    help: 'The state of each part: 0 ok, 1 degraded, 2 unknown, 3 failing.',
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
    help: '1 for each condition that is not ok. The node is empty for a condition of the whole cluster.',
    labelNames: ['part', 'code', 'state', 'node'],
    registers: [registry],
    async collect() {
      const { conditions } = await report();
      this.reset();
      for (const { part, code, state, node = '' } of conditions) this.set({ part, code, state, node }, 1);
    },
  });
}
