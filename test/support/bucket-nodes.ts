// Nodes over one bucket and one metadata, both in memory.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { BlobStore } from '../../src/base/blob-store.js';
import { type Clock, systemClock } from '../../src/base/clock.js';
import type { Digest } from '../../src/base/digest.js';
import { limits } from '../../src/base/limits.js';
import { systemRandom } from '../../src/base/random.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { nodeFileSystem } from '../../src/lib/log/node-file-system.js';
import type { KvStore } from '../../src/meta/kv.js';
import { MemoryRowDb } from '../../src/meta/memory-row-db.js';
import type { RowChange } from '../../src/meta/row-db.js';
import type { BucketStore } from '../../src/store/bucket/bucket-store.js';
import { encodeObjectRow, objectKey } from '../../src/store/bucket/format/commit-log-rows.js';
import { encodeLogObject, type LogItem } from '../../src/store/bucket/format/log-object.js';
import { type BucketStoreOptions, openBucketStore } from '../../src/store/bucket/open-bucket-store.js';
import { packedBlobRecord } from '../../src/store/cas/rows/blob-records.js';
import { MemoryIndex } from './memory-index.js';
import { MemoryObjectStore } from './memory-object-store.js';
import { openMemoryKv } from './retained.js';
import { TurnClock } from './turn-clock.js';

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

  /** The metadata as it is now. */
  async backUp(): Promise<readonly RowChange[]> {
    const rows = await this.#rows.cursor({ gte: new Uint8Array(0), lt: new Uint8Array(8).fill(255) }).next(1_000_000);
    return rows.map(([key, value]) => ({ key, value }));
  }

  /** Gives nodes that start from now on the metadata of a backup, or none. The others must be closed. */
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
      objects: new MemoryObjectStore(this.objects),
      fs: nodeFileSystem,
      directory: join(this.#directory, nodeName),
      index: { open: async () => new MemoryIndex(), destroy: async () => {} },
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

  /** Puts an object into the bucket that the metadata does not name. */
  leave(name: string, items: readonly LogItem[], revision = 0): void {
    this.objects.set(name, encodeLogObject(name, { revision, replaces: [] }, items).bytes);
  }

  /** Puts an object into the bucket, and at the end of the order, as a node might have done that is gone. */
  async plant(name: string, items: readonly LogItem[]): Promise<void> {
    const { bytes, contents } = encodeLogObject(name, { revision: 0, replaces: [] }, items);
    this.objects.set(name, bytes);
    const row = { bytes: bytes.length, contentsBytes: contents.length, contents: undefined, packedAt: undefined };
    await this.kv.txn({ success: [{ kind: 'put', key: objectKey(name), value: encodeObjectRow(row) }] });
  }

  async close(): Promise<void> {
    await Promise.all(this.#stores.map((store) => store.close()));
    await this.kv.close();
    await rm(this.#directory, { recursive: true, force: true });
  }
}

/** Runs with nodes on a clock that skips all waiting. */
export async function withTurningNodes(work: (nodes: BucketNodes, clock: Clock) => Promise<void>): Promise<void> {
  // The nodes use the real disk. On a busy machine one request to it would otherwise outlast their timeouts.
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
    for (let start = 0; start < size; start += limits.readBytesMax) {
      await handle.read({ start, end: Math.min(size, start + limits.readBytesMax) });
    }
  } finally {
    await handle.close();
  }
}

/** A small blob in an object of the log. */
export function blobItem(bytes: Uint8Array): LogItem {
  const { hash, size } = digestBlob(bytes);
  return { entry: { kind: 'packed', hash, size, collectable: undefined }, record: packedBlobRecord(hash, bytes) };
}

/** Hands each call to the next of these stores. */
export function inTurns(stores: readonly BlobStore[]): BlobStore {
  let turn = 0;
  const next = () => stores[turn++ % stores.length]!;
  return {
    stat: (...question) => next().stat(...question),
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
