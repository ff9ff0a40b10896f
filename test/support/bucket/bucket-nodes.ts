// Nodes that share an in-memory bucket and in-memory metadata.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Clock, systemClock } from '../../../src/base/clock.js';
import type { Digest } from '../../../src/base/digest.js';
import { bucketLimits } from '../../../src/base/limits/bucket.js';
import { storeLimits } from '../../../src/base/limits/store.js';
import { systemRandom } from '../../../src/base/random.js';
import type { BlobStore } from '../../../src/base/store/blob-store.js';
import { nodeFileSystem } from '../../../src/lib/log/node-file-system.js';
import type { KvStore } from '../../../src/meta/kv.js';
import type { RowChange } from '../../../src/meta/row-db.js';
import type { BucketStore } from '../../../src/store/bucket/bucket-store.js';
import { encodeLogObject, type LogItem } from '../../../src/store/bucket/format/log-object.js';
import type { RunSizes } from '../../../src/store/bucket/index/partitions.js';
import { type BucketStoreOptions, openBucketStore } from '../../../src/store/bucket/open-bucket-store.js';
import { MemoryRowDb } from '../metadata/memory-row-db.js';
import { openMemoryKv } from '../servers/retained.js';
import { MemoryIndex } from '../stores/memory-index.js';
import { TurnClock } from '../time/turn-clock.js';
import { plantObject } from './fill-bucket.js';
import { MemoryObjectStore } from './memory-object-store.js';

/** With these sizes, a few blobs make several sorted runs, files, blocks and partitions. */
export const smallRunSizes: RunSizes = {
  ...bucketLimits.sortedRuns,
  uncoveredEntriesMax: 40,
  uncoveredObjectsMax: 4,
  blockEntries: 4,
  fileBlocksMax: 8,
  stepPartitions: 2,
};

export class BucketNodes {
  readonly objects = new Map<string, Uint8Array>();
  kv: KvStore;
  #rows: MemoryRowDb;
  readonly #directory: string;
  readonly #clock: Clock;
  readonly #stores: BucketStore[] = [];
  #count = 0;

  private constructor(kv: KvStore, rows: MemoryRowDb, directory: string, clock: Clock) {
    this.kv = kv;
    this.#rows = rows;
    this.#directory = directory;
    this.#clock = clock;
  }

  static async open(clock: Clock = systemClock): Promise<BucketNodes> {
    const rows = new MemoryRowDb();
    return new BucketNodes(await openMemoryKv(rows), rows, await mkdtemp(join(tmpdir(), 'cairn-bucket-')), clock);
  }

  /** Returns a snapshot of the metadata. */
  async backUp(): Promise<readonly RowChange[]> {
    const rows = await this.#rows.cursor({ gte: new Uint8Array(0), lt: new Uint8Array(8).fill(255) }).next(1_000_000);
    return rows.map(([key, value]) => ({ key, value }));
  }

  /** Replaces the metadata with `backup`, which may be empty. Running nodes must be closed first. */
  async restore(backup: readonly RowChange[]): Promise<void> {
    await this.kv.close();
    this.#rows = new MemoryRowDb();
    await this.#rows.write(backup);
    this.kv = await openMemoryKv(this.#rows);
  }

  async start(given: Partial<BucketStoreOptions> = {}): Promise<BucketStore> {
    const nodeName = `node-${this.#count++}`;
    const store = await openBucketStore({
      kv: this.kv,
      isMetadataShared: true,
      objects: new MemoryObjectStore(this.objects),
      fs: nodeFileSystem,
      directory: join(this.#directory, nodeName),
      index: { open: async () => new MemoryIndex(), destroy: async () => {} },
      keyBlocks: { open: async () => new MemoryRowDb(), destroy: async () => {} },
      cacheBytesMax: 64 << 20,
      indexMemoryBytes: 2 ** 24,
      maintenanceIntervalMilliseconds: 5000,
      nodeName,
      findHeld: async () => [],
      use: undefined,
      clock: this.#clock,
      random: systemRandom,
      report: () => {},
      ...given,
    });
    this.#stores.push(store);
    return store;
  }

  /** Adds an orphaned object: one that the metadata does not list. */
  leave(name: string, items: readonly LogItem[], revision = 0): void {
    this.objects.set(name, encodeLogObject(name, { revision, replaces: [] }, items).bytes);
  }

  plant(name: string, items: readonly LogItem[]): Promise<void> {
    return plantObject({ objects: new MemoryObjectStore(this.objects), kv: this.kv }, name, items);
  }

  async close(): Promise<void> {
    await Promise.all(this.#stores.map((store) => store.close()));
    await this.kv.close();
    await rm(this.#directory, { recursive: true, force: true });
  }
}

/** Runs `work` with nodes on a simulated clock that fast-forwards through waits. */
export async function withTurningNodes(work: (nodes: BucketNodes, clock: Clock) => Promise<void>): Promise<void> {
  // The nodes use the real disk. Pause the clock during I/O, or on a busy machine one request could outlast their
  // timeouts.
  const waitsForDisk = () => process.getActiveResourcesInfo().some((name) => /^(FS|Close)Req/.test(name));
  const clock = new TurnClock(5, waitsForDisk);
  const nodes = await BucketNodes.open(clock);
  try {
    await work(nodes, clock);
  } finally {
    await nodes.close();
    clock.stop();
  }
}

/** Fails unless every byte of the blob can be read. */
export async function readWhole(store: BlobStore, { hash, size }: Digest): Promise<void> {
  const handle = await store.open(hash);
  if (handle === undefined) throw new Error('the blob is missing');
  try {
    for (let start = 0; start < size; start += storeLimits.readBytesMax) {
      await handle.read({ start, end: Math.min(size, start + storeLimits.readBytesMax) });
    }
  } finally {
    await handle.close();
  }
}

/** Distributes calls round-robin over the stores. */
export function inTurns(stores: readonly BlobStore[]): BlobStore {
  let turn = 0;
  const next = () => stores[turn++ % stores.length]!;
  return {
    stat: (...args) => next().stat(...args),
    open: (hash) => next().open(hash),
    write: (...blob) => next().write(...blob),
    writeMany: (...blobs) => next().writeMany(...blobs),
    delete: (...blobs) => next().delete(...blobs),
    list: (options) => next().list(options),
    usage: () => next().usage(),
    async close() {
      await Promise.all(stores.map((store) => store.close()));
    },
  };
}
