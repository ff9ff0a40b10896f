// Key records whose blobs are gone are dropped from a bucket, but never one that a client has just relied on.

import { describe, expect, it } from 'vitest';
import { sleep } from '../../../src/base/clock.js';
import { gcLimits } from '../../../src/base/limits/gc.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import type { ObjectStore } from '../../../src/lib/object-store/object-store.js';
import { encodeAlias } from '../../../src/names/cache-key/target.js';
import type { BackendDeps } from '../../../src/server/backend/backend.js';
import { bucketBackend } from '../../../src/server/backend/bucket-backend.js';
import type { NodeView } from '../../../src/server/backend/follow-nodes.js';
import type { OpenedBucket } from '../../../src/server/backend/open-bucket.js';
import { serverConfig } from '../../../src/server/config/config.js';
import type { BucketStore } from '../../../src/store/bucket/bucket-store.js';
import { type BucketNodes, withTurningNodes } from '../../support/bucket/bucket-nodes.js';
import { MemoryObjectStore } from '../../support/bucket/memory-object-store.js';
import { trusted } from '../../support/stores/trusted.js';
import { tasksOn } from '../../support/time/tasks.js';

const digestOf = (text: string) => digestBlob(Buffer.from(text));
const aliasOf = (text: string) => ({ key: digestOf(`key of ${text}`).hash, bytes: encodeAlias(digestOf(text)) });
const alias = aliasOf('value');
const list = (store: BucketStore) => store.keyRecords.list(undefined, 10);
const dropAll = async (store: BucketStore) => store.keyRecords.drop(await list(store), () => false);

/** Starts a node that has written the alias. Its next commit resolves `held`, and waits for `release`. */
async function startHeld(nodes: BucketNodes) {
  const objects = new MemoryObjectStore(nodes.objects);
  const store = await nodes.start({ objects });
  await store.keyRecords.write([alias]);
  const put: ObjectStore['put'] = objects.put.bind(objects);
  const [reached, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  objects.put = async (name, ...rest) => {
    if (name.startsWith('log/')) {
      reached.resolve();
      await released.promise;
    }
    return put(name, ...rest);
  };
  return { store, held: reached.promise, release: released.resolve };
}

it('drops the keys of deleted blobs in the background, for all nodes and through a rebuild', () =>
  withTurningNodes(async (nodes, clock) => {
    const stores = [await nodes.start(), await nodes.start()] as const;
    for (const text of ['kept', 'deleted']) await stores[0].write(Buffer.from(text));
    await stores[0].keyRecords.write(['kept', '', 'deleted', 'never stored'].map(aliasOf));
    const deps = { clock, tasks: tasksOn(clock), config: serverConfig({ data: 'unused' }) } as BackendDeps;
    const keyRecordStores = stores.map(
      (store) => bucketBackend(deps, { store, metadata: {} } as OpenedBucket, {} as NodeView).keyRecords,
    );
    const countsAfterScan = async () => {
      await sleep(clock, 1.5 * gcLimits.staleKeyRecordsPauseMilliseconds);
      return stores.map(({ keyRecords }) => keyRecords.count);
    };
    for (const { cleaner } of keyRecordStores) cleaner.start(trusted);
    expect(await countsAfterScan()).toEqual([3, 3]);
    await stores.find((store) => !store.dropsKeyRecords)!.delete([digestOf('deleted').hash]);
    expect(await countsAfterScan()).toEqual([2, 2]);
    for (const keyRecords of keyRecordStores) await keyRecords.stopScans();
    for (const store of stores) await store.close();
    const later = await nodes.start();
    await later.purge();
    await later.rebuild();
    expect(await list(later)).toHaveLength(2);
    expect(await later.keyRecords.read([aliasOf('kept').key, aliasOf('').key])).not.toContain(undefined);
  }));

describe('a key survives', () => {
  it('a drop of its earlier version, and a drop that finds its blob present', () =>
    withTurningNodes(async (nodes) => {
      const [one, two] = [await nodes.start(), await nodes.start()];
      await one.keyRecords.write([alias]);
      const found = await list(one);
      await two.keyRecords.write([alias]);
      expect(await one.keyRecords.drop(found, () => false)).toBe(0);
      expect(await one.keyRecords.drop(await list(one), () => true)).toBe(0);
      expect(await dropAll(one)).toBe(1);
    }));

  it('if its write is in flight during the vote', () =>
    withTurningNodes(async (nodes) => {
      const other = await nodes.start();
      const { store, held, release } = await startHeld(nodes);
      const writing = store.keyRecords.write([alias]);
      await held;
      expect(await dropAll(other).finally(release)).toBe(0);
      await writing;
    }));

  it.each([
    ['keep', 'the same node'],
    ['write', 'another node'],
    ['keep', 'another node'],
    ['write', 'a new node'],
  ] as const)('a %s by %s while the drop is being committed', (call, by) =>
    withTurningNodes(async (nodes, clock) => {
      const { store, held, release } = await startHeld(nodes);
      const other = by === 'another node' ? await nodes.start() : undefined;
      const dropping = dropAll(store);
      await held;
      const writer = by === 'a new node' ? await nodes.start() : (other ?? store);
      const writing = writer.keyRecords[call]([alias]);
      await sleep(clock, 1000);
      release();
      await Promise.all([dropping, writing]);
      expect(await list(store)).toHaveLength(1);
    }),
  );

  it('while a guest runs', () =>
    withTurningNodes(async (nodes) => {
      const [store] = [await nodes.start(), await nodes.start({ isGuest: true })];
      await store.keyRecords.write([alias]);
      expect(await dropAll(store)).toBe(0);
    }));

  it("while its blob's object is lost, since that may be undeleted", () =>
    withTurningNodes(async (nodes) => {
      const first = await nodes.start();
      await first.write(Buffer.from('value'));
      const objects = [...nodes.objects.keys()].filter((name) => name.startsWith('log/'));
      await first.keyRecords.write([alias]);
      for (const name of objects) nodes.objects.delete(name);
      await first.scrub({});
      expect(await dropAll(first)).toBe(0);
    }));
});
