// What one upload with its alias or key waits for, and what a power failure leaves of it.

import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { ByteBudget } from '../../../../src/base/async/byte-budget.js';
import { systemClock } from '../../../../src/base/clock.js';
import { WholeBlobs } from '../../../../src/base/node/whole-blobs.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import type { FileSystem, OpenFile } from '../../../../src/lib/log/file-system.js';
import { readCacheKey } from '../../../../src/names/cache-key/cache-key.js';
import { CacheKeyWriter } from '../../../../src/names/cache-key/cache-key-writer.js';
import { sha256Digest } from '../../../../src/names/cache-key/sha256-store.js';
import { gatewayBlobs } from '../../../../src/server/compose/gateways.js';
import type { LocalStore } from '../../../../src/store/cas/local-store.js';
import type { MainThreadStore } from '../../../../src/store/cas/main-thread-store.js';
import { SharedStore } from '../../../../src/store/cas/shared-store.js';
import { crashDisk, type Disk, emptyDisk } from '../../../fault/machine.js';
import { compressibleBytes, cut, openStoreOn, readBlob } from '../../../support/content/converted-blobs.js';
import { streamOf } from '../../../support/servers/file-service.js';
import { seededRandom } from '../../../support/simulation/random.js';
import { noWriteHooks } from '../../../support/stores/no-hooks.js';

const random = seededRandom(1);
const wholeBlobs = new WholeBlobs(new ByteBudget(1 << 20));
const piecesOf = (bytes: Uint8Array) => streamOf(cut(bytes, 16_384).map((piece) => piece.bytes));

/** Counts the longest chain of steps in which each began after the previous one had ended. */
class Chain {
  length = 0;
  beforeStep = () => {};

  async step<T>(run: () => Promise<T>): Promise<T> {
    const position = this.length + 1;
    // Steps that do not depend on this one begin meanwhile.
    await sleep(5);
    this.beforeStep();
    const result = await run();
    this.length = Math.max(this.length, position);
    return result;
  }
}

/** An object with some methods replaced. */
function withMethods<T extends object>(target: T, replaced: Partial<T>): T {
  const get = (_: T, name: string | symbol) => {
    const value: unknown = Reflect.get(name in replaced ? replaced : target, name);
    return typeof value === 'function' ? value.bind(target) : value;
  };
  return new Proxy(target, { get });
}

function countingSyncs(fs: FileSystem, syncs: Chain): FileSystem {
  const counted = (file: OpenFile) => withMethods(file, { sync: () => syncs.step(() => file.sync()) });
  return withMethods(fs, {
    create: (path) => fs.create(path).then(counted),
    open: (path, mode) => fs.open(path, mode).then((file) => file && counted(file)),
    syncDirectory: (path) => syncs.step(() => fs.syncDirectory(path)),
  });
}

function sha256Of(store: LocalStore | SharedStore) {
  return gatewayBlobs({ store, keyRecords: store.keyRecords, durability: 'disk' }, wholeBlobs).sha256;
}

async function openCache() {
  const [disk, syncs, trips] = [emptyDisk(1), new Chain(), new Chain()];
  const fs = countingSyncs(disk.fs, syncs);
  const local = await openStoreOn(disk, { fs, compresses: true });
  onTestFinished(() => local.close());
  const { deps: shared, mainThread: calls } = local.share((change) => worker.changed(change));
  let arrival: Promise<void> | undefined;
  // Calls of one turn travel in one message.
  const call = (method: (...args: unknown[]) => Promise<unknown>, args: unknown[]) => {
    arrival ??= sleep(1).then(() => {
      arrival = undefined;
    });
    const position = trips.length + 1;
    return arrival
      .then(() => method(...args))
      .finally(() => {
        trips.length = Math.max(trips.length, position);
      });
  };
  const mainThread = new Proxy(calls, {
    get:
      (_, name: keyof MainThreadStore) =>
      (...args: unknown[]) =>
        call(calls[name] as () => Promise<unknown>, args),
  });
  // A clock that stands still, so that no upload begins to watch for a concurrent one.
  const clock = { ...systemClock, after: () => () => {} };
  const worker: SharedStore = new SharedStore({ shared, mainThread, fs, clock, random });
  // The first write of each kind also sets a feature bit.
  const first = compressibleBytes(random, 5000);
  await sha256Of(local).write(first, { expect: sha256Digest(first) });
  syncs.length = 0;
  return { disk, local, worker, syncs, trips };
}

const sizes = [
  { size: 5000, syncsCount: 1 },
  { size: 256 << 10, syncsCount: 1 },
  { size: (256 << 10) + 1, syncsCount: 2 },
  { size: (4 << 20) - 1, syncsCount: 2 },
];

describe.each(['local', 'worker'] as const)('in the %s store', (thread) => {
  it.each(sizes)('$size bytes with their alias wait for $syncsCount syncs in a row', async ({ size, syncsCount }) => {
    const cache = await openCache();
    const bytes = compressibleBytes(random, size);
    const crashes: Disk[] = [];
    cache.syncs.beforeStep = () => crashes.push(...[1, 2, 3].map((seed) => crashDisk(cache.disk, seed)));
    await sha256Of(cache[thread]).write(piecesOf(bytes), { expect: sha256Digest(bytes) });
    cache.syncs.beforeStep = () => {};
    expect([cache.syncs.length, cache.trips.length]).toEqual([syncsCount, thread === 'worker' ? 1 : 0]);
    const outcomeOn = async (disk: Disk) => {
      const recovered = await openStoreOn(disk);
      const found = await readBlob(sha256Of(recovered), sha256Digest(bytes).hash);
      await recovered.close();
      return recovered.loss ?? (found === undefined ? 'missing' : Buffer.compare(found, bytes) === 0 && 'whole');
    };
    for (const disk of crashes) expect(['missing', 'whole']).toContain(await outcomeOn(disk));
    expect(await outcomeOn(crashDisk(cache.disk, 4))).toBe('whole');
  });

  it('a blob in a batch replaces a stored copy whose file is gone', async () => {
    const cache = await openCache();
    const bytes = random.bytes(100_000);
    const { digest } = await cache.local.write(bytes);
    const handle = (await cache.local.open(digest.hash))!;
    await handle.close();
    await cache.disk.fs.remove(handle.localPath!);
    expect(await cache[thread].writeMany([{ digest, bytes }], { packs: true })).toMatchObject([{ existed: false }]);
    expect(await readBlob(cache[thread], digest.hash)).toEqual(bytes);
  });

  it('a file that is stored already still gets its alias', async () => {
    const cache = await openCache();
    const bytes = random.bytes(300_000);
    await cache.local.write(bytes);
    const digest = sha256Digest(bytes);
    expect(await sha256Of(cache[thread]).write(piecesOf(bytes), { expect: digest })).toMatchObject({ existed: true });
    expect(await sha256Of(cache[thread]).stat([digest.hash])).toEqual([{ size: bytes.length }]);
    expect(cache.trips.length).toBeLessThanOrEqual(1);
  });
});

it.each(sizes)('$size bytes under a new key wait for $syncsCount syncs in a row', async ({ size, syncsCount }) => {
  const { local, syncs } = await openCache();
  const writer = new CacheKeyWriter({
    ...noWriteHooks,
    keyRecords: local.keyRecords,
    store: local,
    wholeBlobs,
    retention: { hold: () => () => {}, commitRoot: (scan, write) => scan().then(() => write(undefined as never)) },
    isShared: () => false,
    sharesLog: () => true,
    clock: systemClock,
  });
  const [name, bytes] = [{ namespace: 'a', key: 'k' }, random.bytes(size)];
  await writer.put(name, piecesOf(bytes), { size });
  expect(syncs.length).toBe(syncsCount);
  expect((await readCacheKey(local.keyRecords, name))?.blob).toEqual(digestBlob(bytes));
});
