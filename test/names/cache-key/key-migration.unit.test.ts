import { hash } from 'node:crypto';
import { expect, it } from 'vitest';
import { parseHash } from '../../../src/base/digest.js';
import { storeLimits } from '../../../src/base/limits/store.js';
import {
  type CacheKeyName,
  encodeCacheKey,
  findCacheKey,
  readCacheKey,
  recordKeyOf,
  resultName,
} from '../../../src/names/cache-key/cache-key.js';
import { CacheKeyWriter } from '../../../src/names/cache-key/cache-key-writer.js';
import { KeyMigration, requestMigration } from '../../../src/names/cache-key/key-migration.js';
import { Namespaces } from '../../../src/names/cache-key/namespaces.js';
import { decodeTarget } from '../../../src/names/cache-key/target.js';
import { memoryKv } from '../../support/access/accounts.js';
import { lowerLimits } from '../../support/runner/lower-limits.js';
import { MemoryKeyRecords } from '../../support/stores/memory-key-records.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

const hex = hash('sha256', 'action');
const overGrpc = (instance: string, action = hex) => ({ namespace: `bazel/${instance}`, key: `1/${action}/7` });
const overHttp = (instance: string) => ({ namespace: `http/${instance}`, key: `ac/${hex}` });

/** The namespace `once` is write-once. The value `incomplete` is no hit. */
async function setUp(mayRun = async () => true) {
  const [kv, keyRecords, store] = [await memoryKv(), new MemoryKeyRecords(), new MemoryStore()];
  let writesLeft = Number.POSITIVE_INFINITY;
  const write: MemoryKeyRecords['write'] = (records) =>
    writesLeft-- > 0 ? MemoryKeyRecords.prototype.write.call(keyRecords, records) : Promise.reject(new Error('killed'));
  keyRecords.write = write;
  const clock = { now: () => 1000 };
  const keyWriter = new CacheKeyWriter({
    keyRecords,
    store,
    clock,
    retention: { commitRoot: () => Promise.reject(new Error('unused')), hold: () => () => {} },
    isShared: () => true,
    refuseWrites() {},
    rules: {
      isWriteOnce: (name) => name === 'once',
      isHit: async ({ blob }) => blob.size !== 'incomplete'.length,
      isEquivalent: async () => false,
      onWritten() {},
    },
  });
  const deps = { kv, keyRecords, store, keyWriter, mayRun, onMigrated() {} };
  return {
    kv,
    keyRecords,
    store,
    keyWriter,
    clock,
    /** Fails once it has made this many writes. */
    async migrate(writesCount = Number.POSITIVE_INFINITY, pace = async () => {}) {
      writesLeft = writesCount;
      await new KeyMigration(deps).run(pace);
    },
    /** Without a value, it writes a tombstone. */
    async put(name: CacheKeyName, value: string | undefined, writtenAt = 1) {
      const blob = value === undefined ? undefined : (await store.write(Buffer.from(value))).digest;
      const record = { key: recordKeyOf(name), bytes: encodeCacheKey({ ...name, blob, details: {}, writtenAt }) };
      await keyRecords.write([record]);
      return record;
    },
    async read(name: CacheKeyName) {
      const blob = (await readCacheKey(keyRecords, name))?.blob;
      const handle = blob && (await store.open(blob.hash));
      return handle && Buffer.from(await handle.read({ start: 0, end: handle.digest.size })).toString();
    },
  };
}

it.each([overGrpc('web'), overHttp('web')])('copies a result of $namespace, with its time', async (old) => {
  const { put, migrate, read, keyRecords } = await setUp();
  await put(old, 'result', 5);
  await migrate();
  expect([await read(resultName('web', hex)), await read(old)]).toEqual(['result', 'result']);
  expect(await findCacheKey(keyRecords, resultName('web', hex))).toMatchObject({ writtenAt: 5 });
});

it.each([
  { name: 'a later value', instance: 'web', value: 'new', at: 9, want: 'new' },
  { name: 'an earlier value', instance: 'web', value: 'new', at: 2, want: 'old' },
  { name: 'a later delete', instance: 'web', value: undefined, at: 9, want: undefined },
  { name: 'a later write-once value', instance: 'once', value: 'new', at: 9, want: 'old' },
  { name: 'a later write-once delete', instance: 'once', value: undefined, at: 9, want: undefined },
])('decides between an old result and $name', async ({ instance, value, at, want }) => {
  const { put, migrate, read } = await setUp();
  await put(overGrpc(instance), 'old', 5);
  await put(resultName(instance, hex), value, at);
  await migrate();
  expect([await read(resultName(instance, hex)), await read(overGrpc(instance))]).toEqual([want, 'old']);
});

it.each(['gone', 'incomplete'])('lets no result that is %s replace a write-once one', async (value) => {
  const { put, migrate, read, store } = await setUp();
  const { bytes } = await put(overGrpc('once'), value);
  if (value === 'gone') await store.delete([decodeTarget(bytes).hash]);
  await put(resultName('once', hex), 'new', 9);
  await migrate();
  expect(await read(resultName('once', hex))).toBe('new');
});

it('leaves a key to the write that is in flight', async () => {
  const { put, migrate, read, keyWriter } = await setUp();
  await put(overGrpc('web'), 'old');
  const pending = await keyWriter.begin(overHttp('web'), {});
  await migrate();
  pending.close();
  expect(await read(resultName('web', hex))).toBeUndefined();
});

it('brings no result back that is deleted after the pass has read it', async () => {
  const { put, migrate, read, keyWriter } = await setUp();
  await put(overGrpc('web'), 'old');
  let deleting: Promise<boolean> | undefined;
  await migrate(undefined, async () => {
    deleting ??= keyWriter.delete(overGrpc('web'));
    await deleting;
  });
  expect(await read(resultName('web', hex))).toBeUndefined();
});

it('protects a write-once result before the pass, and accepts a new one once its copy is deleted', async () => {
  const { put, migrate, read, keyWriter, store } = await setUp();
  await put(overGrpc('once'), 'old');
  const { digest } = await store.write(Buffer.from('new'));
  await expect(keyWriter.set(overGrpc('once'), digest)).rejects.toMatchObject({ code: 'already_exists' });
  await migrate();
  await keyWriter.delete(resultName('once', hex));
  await keyWriter.set(overGrpc('once'), digest);
  expect(await read(resultName('once', hex))).toBe('new');
});

it('leaves no copy behind a clear that it overtakes', async () => {
  const { put, migrate, read, keyRecords, store, clock } = await setUp();
  await put(overGrpc('web'), 'old');
  // The clear gets a page from before the pass, and no later one.
  const pages = [await keyRecords.list(undefined, 10)];
  await migrate();
  const scanned = {
    read: keyRecords.read.bind(keyRecords),
    write: keyRecords.write,
    list: async () => pages.pop() ?? [],
  };
  const namespaces = new Namespaces({
    keyRecords: scanned,
    store,
    clock,
    removedBlobs: undefined,
    outputsOf: async () => [],
    onRemoved: async () => {},
  });
  await Array.fromAsync(namespaces.clear('bazel/web'));
  expect(await read(resultName('web', hex))).toBeUndefined();
});

it('gives an unchecked value an alias only if it has the hash of its key', async () => {
  const { put, migrate, read, keyRecords } = await setUp();
  const [right, wrong] = [hash('sha256', 'content'), hash('sha256', 'other')];
  const name = { namespace: 'http/team', key: `main/cas/${right}` };
  const { bytes } = await put(name, 'content');
  await put({ namespace: 'http/cas', key: wrong }, 'content');
  await migrate();
  const aliases = await keyRecords.read([right, wrong].map(parseHash));
  expect(aliases.map((alias) => alias && decodeTarget(alias))).toEqual([decodeTarget(bytes), undefined]);
  expect(await read(name)).toBe('content');
});

it('loses no result if it is killed after any write, and then continues', async () => {
  lowerLimits(storeLimits, { keyRecordsListedCountMax: 3 });
  const actions = Array.from({ length: 8 }, (_, index) => hash('sha256', `${index}`));
  for (let writesCount = 0; writesCount < actions.length; writesCount++) {
    const { put, migrate, read } = await setUp();
    for (const action of actions) await put(overGrpc('web', action), action);
    await expect(migrate(writesCount)).rejects.toThrow('killed');
    await migrate();
    for (const action of actions) expect(await read(resultName('web', action))).toBe(action);
  }
});

it('runs once, and again for an import, even one that overtakes it', async () => {
  const { put, migrate, read, kv } = await setUp();
  await put(overGrpc('first'), 'first');
  let importing: Promise<boolean> | undefined;
  await migrate(undefined, async () => {
    importing ??= put(overGrpc('during'), 'during').then((record) => requestMigration(kv, [record]));
    await importing;
  });
  expect(await read(resultName('during', hex))).toBe('during');
  const later = await put(overGrpc('later'), 'later');
  expect(await requestMigration(kv, [await put(resultName('web', hex), 'present')])).toBe(false);
  await migrate();
  expect(await read(resultName('later', hex))).toBeUndefined();
  await requestMigration(kv, [later]);
  await migrate();
  expect(await read(resultName('later', hex))).toBe('later');
});

it('waits until all nodes are upgraded', async () => {
  let areUpgraded = false;
  const { put, migrate, read } = await setUp(async () => areUpgraded);
  await put(overGrpc('web'), 'result');
  await migrate();
  expect(await read(resultName('web', hex))).toBeUndefined();
  areUpgraded = true;
  await migrate();
  expect(await read(resultName('web', hex))).toBe('result');
});
