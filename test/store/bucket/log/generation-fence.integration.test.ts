// Metadata that was restored or copied deletes nothing in the bucket.

import { expect, it } from 'vitest';
import { sleep } from '../../../../src/base/clock.js';
import { type Digest, toHash } from '../../../../src/base/digest.js';
import { CairnError } from '../../../../src/base/errors.js';
import { bucketLimits } from '../../../../src/base/limits/bucket.js';
import { keyText, textKey } from '../../../../src/meta/keys.js';
import type { KvStore, Operation } from '../../../../src/meta/kv.js';
import type { BucketStore } from '../../../../src/store/bucket/bucket-store.js';
import { beatPrefix, generationKey } from '../../../../src/store/bucket/format/commit-log-rows.js';
import { bucketProbePollMilliseconds } from '../../../../src/store/bucket/log/generation-fence.js';
import { bucketSilenceMilliseconds } from '../../../../src/store/bucket/log/heartbeat.js';
import { bucketPackObjectsCountMin } from '../../../../src/store/bucket/maintenance/pack-queues.js';
import { bucketFirstOrphanScanMilliseconds } from '../../../../src/store/bucket/maintenance/session-maintenance.js';
import { type BucketNodes, readWhole, withTurningNodes } from '../../../support/bucket/bucket-nodes.js';
import { MemoryObjectStore } from '../../../support/bucket/memory-object-store.js';
import { MemoryRowDb } from '../../../support/metadata/memory-row-db.js';
import { openMemoryKv } from '../../../support/servers/retained.js';
import { seededRandom } from '../../../support/simulation/random.js';

const maintained = { maintenanceIntervalMilliseconds: 1000 };
const random = seededRandom(1);
const large = () => random.bytes(2 * bucketLimits.sharedObjectBlobBytesMax);
const blobObjects = (nodes: BucketNodes) => [...nodes.objects.keys()].filter((name) => /^(log|large)\//.test(name));

async function writeSmall(store: BucketStore, count: number): Promise<Digest[]> {
  const written: Digest[] = [];
  for (let i = 0; i < count; i++) written.push((await store.write(random.bytes(100))).digest);
  return written;
}

/** A second metadata with the rows that the first has now. */
async function cloneMetadata(nodes: BucketNodes) {
  const rows = new MemoryRowDb();
  await rows.write(await nodes.backUp());
  return openMemoryKv(rows);
}

it('keeps a copy of the metadata from deleting the objects of an idle deployment', () =>
  withTurningNodes(async (nodes, clock) => {
    const original = await nodes.start(maintained);
    const written = [...(await writeSmall(original, 8)), (await original.write(large())).digest];
    const needed = blobObjects(nodes);
    const kv = await cloneMetadata(nodes);
    const copy = await nodes.start({ ...maintained, kv });
    // Enough for a pack, before the original has responded to the probe.
    await writeSmall(copy, bucketPackObjectsCountMin).catch(() => {});
    await sleep(clock, 2 * bucketFirstOrphanScanMilliseconds);

    expect([original.isSuperseded, copy.isSuperseded]).toEqual([false, true]);
    await expect(copy.write(random.bytes(10))).rejects.toMatchObject({ code: 'unavailable' });
    await expect(copy.delete([written.at(-1)!.hash])).rejects.toMatchObject({ code: 'unavailable' });
    await expect(copy.stat([written[0]!.hash], { intent: 'keep' })).rejects.toMatchObject({ code: 'unavailable' });
    await expect(copy.rebuild()).rejects.toMatchObject({ code: 'failed_precondition' });
    expect(needed.filter((name) => !nodes.objects.has(name))).toEqual([]);
    for (const digest of written) await readWhole(copy, digest);
    await writeSmall(original, 1);
  }));

it('keeps a copy from recording damage when the original has just deleted the object', () =>
  withTurningNodes(async (nodes) => {
    const original = await nodes.start();
    const { digest } = await original.write(large());
    // The copy's probe hangs, so it does not compare generations in the background.
    const objects = new MemoryObjectStore(nodes.objects);
    const [put, probed] = [objects.put.bind(objects), Promise.withResolvers<void>()];
    objects.put = (name, ...rest) => (name.endsWith('.probe') ? probed.promise : put(name, ...rest));
    const copy = await nodes.start({ kv: await cloneMetadata(nodes), objects });
    try {
      await original.delete([digest.hash]);
      await expect.poll(() => original.runMaintenance().then(() => blobObjects(nodes).join())).not.toContain('large/');
      const error = await readWhole(copy, digest).catch((error: unknown) => error);
      expect((await original.takeInventory()).isNewer).toBe(false);
      expect(error).toMatchObject({ code: 'unavailable' });
    } finally {
      probed.resolve();
    }
  }));

it('probes even if a command has already ended the sessions in the copy', () =>
  withTurningNodes(async (nodes, clock) => {
    const original = await nodes.start(maintained);
    await writeSmall(original, 1);
    const kv = await cloneMetadata(nodes);
    const command = await nodes.start({ kv, isGuest: true });
    await sleep(clock, 2 * bucketSilenceMilliseconds);
    await command.close();
    const copy = await nodes.start({ ...maintained, kv });
    await sleep(clock, 2 * bucketLimits.bucketProbeResponseMilliseconds);
    expect([original.isSuperseded, copy.isSuperseded]).toEqual([false, true]);
  }));

it('refuses writes with restored metadata from startup until a rebuild', () =>
  withTurningNodes(async (nodes, clock) => {
    const first = await nodes.start(maintained);
    const bytes = large();
    const { digest } = await first.write(bytes);
    const backup = await nodes.backUp();
    await first.delete([digest.hash]);
    const later = await writeSmall(first, 2);
    await sleep(clock, 10_000);
    await first.close();
    await nodes.restore(backup);

    const second = await nodes.start(maintained);
    // The restored metadata would report the blob as present.
    await expect(second.write(bytes)).rejects.toMatchObject({ code: 'unavailable' });
    await expect(second.open(later[0]!.hash)).rejects.toMatchObject({ code: 'unavailable' });
    await expect(second.stat([later[0]!.hash])).rejects.toMatchObject({ code: 'unavailable' });
    await expect(second.keyRecords.read([later[0]!.hash])).rejects.toMatchObject({ code: 'unavailable' });
    expect(() => second.throwIfMetadataIncomplete()).toThrow();
    const command = await nodes.start({ isGuest: true });
    expect(await command.rebuild()).toMatchObject({ blobs: 2, lost: 1 });
    await command.close();
    await sleep(clock, 2 * bucketLimits.bucketHeartbeatMilliseconds);
    expect(second.difference).toEqual({ forgotten: 0, missing: 0 });
    expect((await second.write(bytes)).existed).toBe(false);
    for (const each of [digest, ...later]) await readWhole(second, each);
  }));

it('rebuilds without an operator if a server has seen the rollback, but never on an earlier copy', () =>
  withTurningNodes(async (nodes, clock) => {
    const first = await nodes.start(maintained);
    const earlier = await writeSmall(first, 2);
    const [drill, lateDrill] = [await cloneMetadata(nodes), await cloneMetadata(nodes)];
    const copy = await nodes.start({ kv: drill });
    await sleep(clock, 2 * bucketSilenceMilliseconds);
    const backup = await nodes.backUp();
    const later = await writeSmall(first, 3);
    const key = toHash(random.bytes(32));
    for (const value of ['older', 'newer']) await first.keyRecords.write([{ key, bytes: textKey(value) }]);
    await first.latestFence.requestRecovery();
    await first.close();
    await nodes.restore(backup);
    const elsewhere = await nodes.start({ kv: await cloneMetadata(nodes), metadataLocation: 'elsewhere' });
    expect(elsewhere.isRecovering).toBe(false);

    const servers = [await nodes.start(maintained), await nodes.start(maintained)];
    expect(servers.map(({ isRecovering }) => isRecovering)).toEqual([true, true]);
    while (servers.some(({ isSuperseded }) => isSuperseded)) await sleep(clock, 100);
    const lateCopy = await nodes.start({ kv: lateDrill });
    for (const each of [copy, lateCopy]) expect([each.isSuperseded, each.isRecovering]).toEqual([true, false]);
    for (const server of servers) {
      for (const digest of [...earlier, ...later, ...(await writeSmall(server, 1))]) await readWhole(server, digest);
      expect(keyText((await server.keyRecords.read([key]))[0]!)).toBe('newer');
    }
  }));

it('collects nothing with a snapshot that is newer than the last generation, and older than the last write', () =>
  withTurningNodes(async (nodes) => {
    const first = await nodes.start(maintained);
    const { digest } = await first.write(large(), { collectable: true });
    const backup = await nodes.backUp();
    await writeSmall(first, 2);
    await first.close();
    await nodes.restore(backup);
    const second = await nodes.start(maintained);
    await expect(second.prepare([digest.hash], 'unneeded')).rejects.toMatchObject({ code: 'failed_precondition' });
  }));

it('resumes deleting after a crash, and keeps few generations', () =>
  withTurningNodes(async (nodes, clock) => {
    const first = await nodes.start(maintained);
    const written: Digest[] = [];
    for (let i = 0; i < 4; i++) written.push((await first.write(large())).digest);
    // What a crash leaves: the session is in the metadata, and the bucket has no mark of its end.
    const [backup, objects] = [await nodes.backUp(), new Set(nodes.objects.keys())];
    await first.close();
    await nodes.restore(backup);
    for (const name of nodes.objects.keys()) if (!objects.has(name)) nodes.objects.delete(name);

    const servers = [await nodes.start(maintained), await nodes.start(maintained)];
    for (const [i, { hash }] of written.entries()) {
      await servers[i % 2]!.delete([hash]);
      await sleep(clock, 10_000);
    }
    const count = (folder: string) => [...nodes.objects.keys()].filter((name) => name.startsWith(folder)).length;
    expect(count('large/')).toBe(0);
    expect(count('generation/')).toBeLessThanOrEqual(3);
    expect(servers.map(({ isSuperseded }) => isSuperseded)).toEqual([false, false]);
  }));

it('detects restored metadata that lacks a single write of a killed server', () =>
  withTurningNodes(async (nodes, clock) => {
    const first = await nodes.start();
    await sleep(clock, bucketProbePollMilliseconds);
    const backup = await nodes.backUp();
    await writeSmall(first, 1);
    await sleep(clock, 2 * bucketProbePollMilliseconds);
    await first.close();
    for (const name of nodes.objects.keys()) if (name.includes('/end-')) nodes.objects.delete(name);
    await nodes.restore(backup);
    expect((await nodes.start()).isSuperseded).toBe(true);
  }));

/** A connection whose metadata can be replaced. Its open watches stay silent then, as those of etcd do for a future revision. */
function connectTo(kv: KvStore) {
  const link = { kv, isDelayingUpkeep: false };
  const isUpkeep = (operation: Operation) =>
    operation.kind === 'put' &&
    [beatPrefix, keyText(generationKey)].some((key) => keyText(operation.key).startsWith(key));
  const txn: KvStore['txn'] = (request, ...rest) =>
    link.isDelayingUpkeep && request.success?.some(isUpkeep)
      ? Promise.reject(new CairnError('unavailable', 'no connection yet'))
      : link.kv.txn(request, ...rest);
  const get = (_: KvStore, name: 'get') => (name === ('txn' as string) ? txn : link.kv[name].bind(link.kv));
  return { link, kv: new Proxy(kv, { get }) };
}

it.each(['its own writes', 'the writes of a server that is gone'])(
  'detects on a running server that the metadata has lost %s, but no heartbeat and no generation',
  (lost) =>
    withTurningNodes(async (nodes, clock) => {
      const [own, other] = [connectTo(nodes.kv), connectTo(nodes.kv)];
      const store = await nodes.start({ ...maintained, kv: own.kv });
      const writer = lost === 'its own writes' ? store : await nodes.start({ kv: other.kv });
      const { digest } = await store.write(large(), { collectable: true });
      await sleep(clock, 2 * bucketProbePollMilliseconds);
      for (const { link } of [own, other]) link.isDelayingUpkeep = true;
      await sleep(clock, bucketLimits.bucketHeartbeatMilliseconds / 4);
      const restored = await cloneMetadata(nodes);
      const later = await writeSmall(writer, 3);
      await store.list({ limit: 1 });
      // Other clients of the metadata may raise its revision before this server is back.
      for (let i = 0; writer === store && i < 10; i++) {
        await restored.txn({ success: [{ kind: 'put', key: textKey('other'), value: textKey('') }] });
      }
      Object.assign(own.link, { kv: restored, isDelayingUpkeep: false });

      await sleep(clock, 2 * bucketLimits.bucketHeartbeatMilliseconds);
      const collecting = store.prepare([digest.hash], 'unneeded');
      await expect(collecting).rejects.toMatchObject({ code: 'failed_precondition' });
      expect(store.difference.forgotten).toBeGreaterThanOrEqual(later.length);
      await store.rebuild();
      for (const each of [digest, ...later]) await readWhole(store, each);
    }),
);
