// A worker's writes of values, over a real channel and a local store that compresses.

import { basename, dirname } from 'node:path';
import { MessageChannel } from 'node:worker_threads';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { readWhole } from '../../../src/api/gateway/read-whole.js';
import { ByteBudget } from '../../../src/base/async/byte-budget.js';
import { systemClock } from '../../../src/base/clock.js';
import { errorCode } from '../../../src/base/errors.js';
import { WholeBlobs } from '../../../src/base/node/whole-blobs.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import type { FileSystem } from '../../../src/lib/log/file-system.js';
import { nodeFileSystem } from '../../../src/lib/log/node-file-system.js';
import { compress } from '../../../src/lib/zstd/zstd.js';
import { readCacheKey } from '../../../src/names/cache-key/cache-key.js';
import { CacheKeyWriter } from '../../../src/names/cache-key/cache-key-writer.js';
import { putValue } from '../../../src/names/cache-key/put-value.js';
import { Channel } from '../../../src/server/threads/channel.js';
import { type ValueService, valueProxy, valueService } from '../../../src/server/threads/value-proxy.js';
import type { LocalStore } from '../../../src/store/cas/local-store.js';
import { compressibleBytes } from '../../support/content/converted-blobs.js';
import { startCountedServer } from '../../support/processes/counted-server.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { streamOf } from '../../support/servers/file-service.js';
import { testDirectory } from '../../support/servers/tiers.js';
import { seededRandom } from '../../support/simulation/random.js';
import { openStoreIn } from '../../support/stores/local-store.js';
import { noWriteHooks } from '../../support/stores/no-hooks.js';
import { withoutDeletions } from '../../support/stores/without-deletions.js';
import { ManualClock } from '../../support/time/manual-clock.js';

const directory = suiteDirectory('values');
const random = seededRandom(1);
let sharedStore: LocalStore;

beforeAll(async () => {
  sharedStore = await openStoreIn(directory, { compresses: true });
});
afterAll(() => sharedStore.close());

function connect(store = sharedStore) {
  const { port1, port2 } = new MessageChannel();
  onTestFinished(() => port1.close());
  const holds = new Set<unknown>();
  const hold = (referrer: unknown) => holds.add(referrer).delete.bind(holds, referrer);
  const keyWriter = new CacheKeyWriter({
    ...noWriteHooks,
    store,
    keyRecords: store.keyRecords,
    retention: { ...withoutDeletions(undefined as never), hold },
    isShared: () => false,
    sharesLog: () => true,
    clock: systemClock,
  });
  const mainThread = new Channel<{ values: ValueService }, object>(port1);
  const worker = new AbortController();
  mainThread.expose('values', valueService({ keyWriter, usage: () => store.usage() }, worker.signal));
  const keys = valueProxy(new Channel<object, { values: ValueService }>(port2), true);
  const put = putValue.bind(undefined, { keys, store, wholeBlobs: new WholeBlobs(new ByteBudget(1 << 20)) });
  return { put, store, holds, keyWriter, worker, posted: vi.spyOn(port2, 'postMessage') };
}

it.each([0, 100, 50_000, 200_000, 600_000])('stores a value of %i bytes once', async (size) => {
  const { put, store, holds } = connect();
  const [name, value] = [{ namespace: 'nx/', key: `${size}` }, compressibleBytes(random, size)];
  const write = () => put(name, streamOf([value]), { size, details: { tag: 'a' }, mustBeNew: true });
  await write();
  const { blob, details } = (await readCacheKey(store.keyRecords, name))!;
  expect([Buffer.from((await readWhole(store, blob))!).equals(value), details]).toEqual([true, { tag: 'a' }]);
  await expect(write()).rejects.toMatchObject({ code: 'already_exists' });
  await expect.poll(() => holds.size).toBe(0);
});

it.each([100, 600_000])('lets one of several new values of %i bytes win, and keeps it', async (size) => {
  const { put, store } = connect();
  const name = { namespace: 'nx/', key: `contested ${size}` };
  const values = [0, 1, 2, 3].map(() => random.bytes(size));
  const won = Promise.withResolvers<unknown>();
  // The first upload begins before the others, and ends after them.
  async function* slowly(value: Uint8Array) {
    await won.promise;
    yield value;
  }
  const writes = values.map((value, index) =>
    put(name, index === 0 ? slowly(value) : streamOf([value]), { size, mustBeNew: true }).then(() => 'ok', errorCode),
  );
  won.resolve(Promise.all(writes.slice(1)));
  const outcomes = await Promise.all(writes);
  expect(outcomes.toSorted()).toEqual(['already_exists', 'already_exists', 'already_exists', 'ok']);
  expect((await readCacheKey(store.keyRecords, name))!.blob).toEqual(digestBlob(values[outcomes.indexOf('ok')]!));
});

it('takes a new value again after its eviction', async () => {
  const { put, store } = connect();
  const [name, value] = [{ namespace: 'nx/', key: 'evicted' }, random.bytes(100)];
  await put(name, value, { mustBeNew: true });
  await store.delete([digestBlob(value).hash]);
  await expect(put(name, value, { mustBeNew: true })).resolves.toBeUndefined();
});

it('sends a small value compressed, in one message', async () => {
  const { put, posted, keyWriter } = connect();
  const received = vi.spyOn(keyWriter, 'putWhole');
  await put({ namespace: 'nx/', key: 'small' }, compressibleBytes(random, 50_000));
  expect(posted).toHaveBeenCalledOnce();
  expect(received.mock.calls[0]![1]).toMatchObject({ form: [expect.any(Number)] });
});

it('commits a new key together with its large value', async () => {
  let syncsCount = 0;
  const create: FileSystem['create'] = async (path) => {
    const file = await nodeFileSystem.create(path);
    const sync = file.sync.bind(file);
    file.sync = () => {
      if (basename(dirname(path)) === 'log') syncsCount++;
      return sync();
    };
    return file;
  };
  // No other test writes to this store, and its clock stands still, so each sync of its log belongs to a `put`.
  const store = await openStoreIn(await testDirectory(), {
    fs: { ...nodeFileSystem, create },
    clock: new ManualClock(),
  });
  onTestFinished(() => store.close());
  const { put } = connect(store);
  const logSyncsOfPut = async (key: string) => {
    const [name, value] = [{ namespace: 'nx/', key }, random.bytes(600_000)];
    syncsCount = 0;
    await put(name, value);
    expect(await readCacheKey(store.keyRecords, name)).toMatchObject({ ...name, blob: digestBlob(value) });
    return syncsCount;
  };
  // The first value creates a log segment.
  await logSyncsOfPut('first');
  expect(await logSyncsOfPut('large')).toBe(1);
  // A key that has a record is written after its value.
  expect(await logSyncsOfPut('large')).toBe(2);
});

it('holds a large value that has no key yet, until its worker dies', async () => {
  const { put, holds, keyWriter, worker } = connect();
  await put({ namespace: 'nx/', key: 'held' }, random.bytes(10));
  const setting = vi.spyOn(keyWriter, 'set').mockReturnValue(new Promise(() => {}));
  void put({ namespace: 'nx/', key: 'held' }, random.bytes(600_000));
  await expect.poll(() => setting.mock.calls.length).toBe(1);
  expect(holds.size).toBe(1);
  worker.abort();
  await expect.poll(() => holds.size).toBe(0);
});

it.runIf(process.platform === 'linux')('lets a server commit a small value with its key in one sync', async () => {
  const { url, count, stop } = await startCountedServer(await testDirectory(), ['--cache', '1GiB']);
  onTestFinished(async () => void (await stop()));
  const put = (key: string) =>
    fetch(`${url}/cache/a/${key}`, { method: 'PUT', body: compressibleBytes(random, 50_000) });
  // The first value sets the store's feature bits.
  await put('first');
  expect(await count(() => put('second'))).toMatchObject({ syncs: 1, hashedBytes: 50_000 });
  const encoded = { headers: { 'content-encoding': 'zstd' }, body: compress(compressibleBytes(random, 50_000), 1) };
  expect(await count(() => fetch(`${url}/cache/a/third`, { method: 'PUT', ...encoded }))).toMatchObject({ syncs: 1 });
});
