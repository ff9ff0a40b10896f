// A node that loads its index from sorted runs must agree with one that has followed the whole commit log.

import { expect, it, vi } from 'vitest';
import { sleep } from '../../../../src/base/clock.js';
import { type Digest, toHash } from '../../../../src/base/digest.js';
import { CairnError } from '../../../../src/base/errors.js';
import { bucketLimits } from '../../../../src/base/limits/bucket.js';
import type { ByteRange } from '../../../../src/base/range.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { prefixRange, textKey } from '../../../../src/meta/keys.js';
import { indexLoadCheck, sortedRunsCheck } from '../../../../src/server/health/watched-bucket.js';
import type { BucketStore } from '../../../../src/store/bucket/bucket-store.js';
import { commitLogPrefix, nameAfter } from '../../../../src/store/bucket/format/commit-log-rows.js';
import {
  type BucketNodes,
  readWhole,
  smallRunSizes as runSizes,
  withTurningNodes,
} from '../../../support/bucket/bucket-nodes.js';
import { blobItem } from '../../../support/bucket/fill-bucket.js';
import { MemoryObjectStore } from '../../../support/bucket/memory-object-store.js';
import { itRandom, roundsFor } from '../../../support/simulation/it-random.js';
import { type SeededRandom, seededRandom } from '../../../support/simulation/random.js';
import { MemoryIndex } from '../../../support/stores/memory-index.js';

const eager = { runSizes, maintenanceIntervalMilliseconds: 200 };

/** Holds the reads of blocks that begin while `isHolding` is set. */
class HoldingObjects extends MemoryObjectStore {
  readonly reads: string[] = [];
  readonly released = Promise.withResolvers<void>();
  isHolding = true;

  override async get(name: string, range?: ByteRange): Promise<Uint8Array | undefined> {
    this.reads.push(name);
    if (this.isHolding && name.startsWith('index/') && (range?.start ?? 0) > 0) await this.released.promise;
    return super.get(name, range);
  }
}

/** Runs `work` with a new node whose background load is stuck in its first step, and then lets that load finish. */
async function whileLoading(
  nodes: BucketNodes,
  work: (store: BucketStore, reads: readonly string[]) => Promise<void>,
  options: Parameters<BucketNodes['start']>[0] = {},
): Promise<BucketStore> {
  const objects = new HoldingObjects(nodes.objects);
  const store = await nodes.start({ ...eager, objects, ...options });
  await new Promise(setImmediate);
  objects.isHolding = false;
  try {
    expect([store.loadedFraction, store.hasWholeIndex]).toEqual([0, false]);
    await work(store, objects.reads);
  } finally {
    objects.released.resolve();
  }
  await expect.poll(() => store.loadedFraction).toBeUndefined();
  return store;
}

async function registeredRuns({ kv }: BucketNodes): Promise<string[]> {
  const { items } = await kv.range(prefixRange(textKey(`${commitLogPrefix}index/`)));
  return items.map(({ key }) => nameAfter(commitLogPrefix, key));
}

const runObjects = (nodes: BucketNodes) => [...nodes.objects.keys()].filter((name) => name.startsWith('index/'));

/** Stores one log object, and waits until a run covers it. */
async function fill(nodes: BucketNodes, random: SeededRandom): Promise<{ writer: BucketStore; digests: Digest[] }> {
  const blobs = Array.from({ length: 200 }, () => random.bytes(20));
  const writer = await nodes.start(eager);
  await Promise.all(blobs.map((bytes) => writer.write(bytes)));
  await expect.poll(() => registeredRuns(nodes)).toHaveLength(1);
  return { writer, digests: blobs.map((bytes) => digestBlob(bytes)) };
}

itRandom('has the same rows as the other nodes, during and after its load', roundsFor({ usual: 2, all: 6 }), (random) =>
  withTurningNodes(async (nodes, clock) => {
    const blobs = Array.from({ length: 150 }, () => random.bytes(20));
    const hashes = blobs.map((bytes) => digestBlob(bytes).hash);
    const keys = Array.from({ length: 20 }, () => toHash(random.bytes(32)));
    const some = <T>(all: readonly T[], count: number) => Array.from({ length: count }, () => random.pick(all));
    const change = async (store: BucketStore, count: number) => {
      await Promise.all(
        some(blobs, count).map((bytes) => store.write(bytes, random.chance(0.5) ? { collectable: true } : {})),
      );
      await store.keyRecords.write([{ key: random.pick(keys), bytes: random.bytes(10) }]);
      await store.delete(some(hashes, count / 2));
      await sleep(clock, 100);
    };
    const view = async (store: BucketStore, asked = hashes, askedKeys = keys) => [
      await store.stat(asked),
      await store.stat(asked, { intent: 'keep' }),
      await store.keyRecords.read(askedKeys),
    ];
    const { writer } = await fill(nodes, random);
    for (let i = 0; i < 20; i++) await change(writer, 20);
    const indexMemoryBytes = random.pick([2 ** 12, 2 ** 24]);
    const work = async (store: BucketStore) => {
      for (let i = 0; i < 15; i++) {
        await change(writer, 20);
        if (i % 3 === 0) await change(store, 2);
        const asked = [some(hashes, 2), some(keys, 1)] as const;
        expect(await view(store, ...asked)).toEqual(await view(writer, ...asked));
      }
      const page = { after: random.pick(hashes), limit: 30 };
      expect(await store.list(page)).toEqual(await writer.list(page));
    };
    const loaded = await whileLoading(nodes, work, { indexMemoryBytes });
    expect(await view(loaded)).toEqual(await view(writer));
    expect(await loaded.usage()).toEqual(await writer.usage());
    for (const digest of await writer.list({ limit: 1000 })) await readWhole(loaded, digest);
  }),
);

it('starts without reading the covered objects, and loads one partition for a read', () =>
  withTurningNodes(async (nodes) => {
    const { digests } = await fill(nodes, seededRandom(1));
    await whileLoading(nodes, async (store, reads) => {
      expect(reads.filter((name) => name.startsWith('log/'))).toEqual([]);
      await readWhole(store, digests[0]!);
      expect(store.loadedFraction).toBe(1 / 64);
    });
  }));

it('draws no conclusion from the rows that it has not loaded, and reports its state', () =>
  withTurningNodes(async (nodes) => {
    const [{ hash }] = (await fill(nodes, seededRandom(1))).digests as [Digest];
    const loaded = await whileLoading(nodes, async (store) => {
      expect(store.mayHave(hash)).toBe(true);
      expect(() => store.hasIntact(hash)).toThrow('still loading');
      expect([store.keyRecords.count, store.encodings.chunkedCount]).not.toContain(0);
      await expect(store.prepare([hash], 'ordered')).rejects.toThrow('still loading');
      await expect(store.scrub({})).rejects.toThrow('still loading');
      expect(await indexLoadCheck(store).read(false)).toMatchObject([{ code: 'index_loading', state: 'degraded' }]);
    });
    expect(await indexLoadCheck(loaded).read(false)).toEqual([]);
  }));

it('during its load, keeps only its sorted runs from being deleted', () =>
  withTurningNodes(async (nodes, clock) => {
    const random = seededRandom(1);
    const { writer, digests } = await fill(nodes, random);
    const [runs, needed] = [await registeredRuns(nodes), runObjects(nodes)];
    const loaded = await whileLoading(nodes, async () => {
      await Promise.all(Array.from({ length: 200 }, () => writer.write(random.bytes(20))));
      const { digest } = await writer.write(random.bytes(bucketLimits.sharedObjectBlobBytesMax + 1));
      await writer.delete([digest.hash]);
      await sleep(clock, 20_000);
      expect(await registeredRuns(nodes)).not.toContain(runs[0]);
      expect([...nodes.objects.keys()].some((name) => name.startsWith('large/'))).toBe(false);
      // To an orphan scan, the run now belongs to an ended session.
      await writer.close();
      const next = await nodes.start(eager);
      await sleep(clock, 10_000);
      await next.runMaintenance();
      await sleep(clock, 10_000);
      expect(runObjects(nodes)).toEqual(expect.arrayContaining(needed));
    });
    await sleep(clock, 10_000);
    expect(needed.filter((name) => nodes.objects.has(name))).toEqual([]);
    for (const digest of digests) await readWhole(loaded, digest);
  }));

it('fails a listing whose partitions do not arrive in time', () =>
  withTurningNodes(async (nodes) => {
    await fill(nodes, seededRandom(1));
    const objects = new HoldingObjects(nodes.objects);
    const store = await nodes.start({ ...eager, objects });
    await expect(store.list({ limit: 10 })).rejects.toThrow('still loading');
    objects.released.resolve();
  }));

it('applies damage that is found during its load', () =>
  withTurningNodes(async (nodes) => {
    const { writer, digests } = await fill(nodes, seededRandom(1));
    const loaded = await whileLoading(nodes, async () => {
      const [, bytes] = [...nodes.objects].find(([name]) => name.startsWith('log/'))!;
      bytes.fill(0, bytes.length - 30);
      expect((await writer.scrub({})).damaged).toBe(1);
    });
    const hashes = digests.map(({ hash }) => hash);
    expect(await loaded.stat(hashes)).toEqual(await writer.stat(hashes));
    expect(loaded.damagedCount).toBe(1);
  }));

it('stops following the log while too many entries are deferred, and then catches up', () =>
  withTurningNodes(async (nodes) => {
    const random = seededRandom(1);
    const { writer } = await fill(nodes, random);
    const last = random.bytes(20);
    const work = async (store: BucketStore) => {
      await Promise.all(Array.from({ length: 20 }, () => writer.write(random.bytes(20))));
      const { digest } = await writer.write(last);
      await expect(store.stat([digest.hash])).rejects.toMatchObject({ code: 'unavailable' });
    };
    const loaded = await whileLoading(nodes, work, { runSizes: { ...runSizes, deferredEntriesMax: 10 } });
    await readWhole(loaded, digestBlob(last));
  }));

it.each([
  ['objects', 'lost'],
  ['objects', 'damaged'],
  ['3', 'lost'],
  ['3', 'damaged'],
])("reads the log if a run's file %s is %s, and the run is written again", (file, fault) =>
  withTurningNodes(async (nodes) => {
    const { writer, digests } = await fill(nodes, seededRandom(1));
    await writer.close();
    const [run] = await registeredRuns(nodes);
    const bytes = nodes.objects.get(`${run}/${file}`)!;
    if (fault === 'lost') nodes.objects.delete(`${run}/${file}`);
    else bytes[bytes.length - 10]! ^= 1;
    const store = await nodes.start(eager);
    await expect.poll(async () => (await registeredRuns(nodes)).filter((name) => name !== run)).toHaveLength(1);
    await expect.poll(() => runObjects(nodes).filter((name) => name.startsWith(`${run}/`))).toEqual([]);
    for (const digest of digests) await readWhole(store, digest);
  }),
);

it.each(['objects', '3'])('replaces a run whose file %s a scrub finds damaged', (file) =>
  withTurningNodes(async (nodes) => {
    const { writer } = await fill(nodes, seededRandom(1));
    const [run] = await registeredRuns(nodes);
    await writer.scrub({});
    expect(await registeredRuns(nodes)).toEqual([run]);
    const bytes = nodes.objects.get(`${run}/${file}`)!;
    bytes[bytes.length - 10]! ^= 1;
    expect((await writer.scrub({})).damaged).toBe(0);
    expect(await registeredRuns(nodes)).not.toContain(run);
    await expect.poll(() => registeredRuns(nodes)).toHaveLength(1);
  }),
);

it('is degraded while the bucket rejects its runs', () =>
  withTurningNodes(async (nodes) => {
    const objects = new MemoryObjectStore(nodes.objects);
    const put = objects.put.bind(objects);
    objects.put = (name, ...rest) =>
      name.startsWith('index/') ? Promise.reject(new CairnError('storage', 'access denied')) : put(name, ...rest);
    const store = await nodes.start({ ...eager, objects });
    const random = seededRandom(1);
    await Promise.all(Array.from({ length: 200 }, () => store.write(random.bytes(20))));
    const findings = () => sortedRunsCheck(store).read(false);
    await expect.poll(findings).toMatchObject([{ code: 'index_writes_fail', state: 'degraded' }]);
    objects.put = put;
    await expect.poll(findings).toEqual([]);
    expect(await registeredRuns(nodes)).toHaveLength(1);
  }));

it('is not ready while it starts over after a lost run', () =>
  withTurningNodes(async (nodes) => {
    await (await fill(nodes, seededRandom(1))).writer.close();
    const objects = new HoldingObjects(nodes.objects);
    const store = await nodes.start({ ...eager, objects });
    const findings: unknown[] = [];
    const get = objects.get.bind(objects);
    objects.get = (name, range) => {
      if (name.startsWith('log/')) findings.push(indexLoadCheck(store).read(false));
      return get(name, range);
    };
    for (const name of runObjects(nodes)) nodes.objects.delete(name);
    objects.released.resolve();
    await expect.poll(() => store.hasWholeIndex).toBe(true);
    expect(findings).toContainEqual([expect.objectContaining({ code: 'index_reloading', refusesWrites: true })]);
    expect(await indexLoadCheck(store).read(false)).toEqual([]);
  }));

it('merges runs, and deletes those that are replaced or unfinished', () =>
  withTurningNodes(async (nodes, clock) => {
    const random = seededRandom(1);
    const { writer } = await fill(nodes, random);
    nodes.objects.set('index/0123456789abcdef/1/0', random.bytes(10));
    await nodes.kv.txn({
      success: [{ kind: 'put', key: textKey('bucket/last/0123456789abcdef'), value: new Uint8Array(8) }],
    });
    for (let i = 0; i < 12; i++) {
      await Promise.all(Array.from({ length: 50 }, () => writer.write(random.bytes(20))));
      await sleep(clock, 500);
    }
    const runs = await registeredRuns(nodes);
    expect(runs.length).toBeLessThanOrEqual(4);
    await writer.runMaintenance();
    expect(new Set(runObjects(nodes).map((name) => name.replace(/\/\w+$/, '')))).toEqual(new Set(runs));
  }));

it('does not block on the index when the rows exceed their memory', () =>
  withTurningNodes(async (nodes, clock) => {
    const random = seededRandom(1);
    const blobs = Array.from({ length: 12_000 }, () => random.bytes(20));
    const other = await nodes.start();
    await nodes.plant('log/old/1-0', blobs.map(blobItem));
    const index = new MemoryIndex();
    const home = { open: async () => index, destroy: async () => {} };
    // A shard holds only one or two rows, so rows that are preloaded together evict each other if they share one.
    // `random` seeds the table's secret, which assigns the shards.
    const store = await nodes.start({
      random,
      index: home,
      indexMemoryBytes: 2 ** 17,
      maintenanceIntervalMilliseconds: 200,
    });
    await sleep(clock, 2000);
    const [blocking, background] = [vi.spyOn(index, 'rowNow'), vi.spyOn(index, 'rows')];
    for (const bytes of blobs.slice(0, 100)) {
      await readWhole(store, digestBlob(bytes));
      expect(await store.open(toHash(random.bytes(32)))).toBeUndefined();
    }
    for (const bytes of blobs.slice(100, 105)) {
      expect((await store.write(bytes)).existed).toBe(true);
    }
    const deleted = blobs.slice(200, 205).map((bytes) => digestBlob(bytes).hash);
    await other.delete(deleted);
    expect((await store.stat(deleted)).filter(Boolean)).toEqual([]);
    // This index serves each asynchronous lookup with `rowNow`.
    const lookups = background.mock.calls.flatMap(([hashes]) => hashes).length;
    expect(lookups).toBeGreaterThan(50);
    expect(blocking).toHaveBeenCalledTimes(lookups);
  }));
