// Dead objects that are kept for the sake of the metadata's backups.

import { expect, it } from 'vitest';
import { type Clock, sleep } from '../../../../src/base/clock.js';
import type { Digest } from '../../../../src/base/digest.js';
import { bucketLimits } from '../../../../src/base/limits/bucket.js';
import { prefixRange, textKey } from '../../../../src/meta/keys.js';
import { replacedPrefix } from '../../../../src/store/bucket/format/commit-log-rows.js';
import { bucketPackObjectsCountMin } from '../../../../src/store/bucket/maintenance/pack-queues.js';
import { type BucketNodes, readWhole, withTurningNodes } from '../../../support/bucket/bucket-nodes.js';
import { seededRandom } from '../../../support/simulation/random.js';

const keepDeletedSeconds = 120;
const keeping = { keepDeletedSeconds, maintenanceIntervalMilliseconds: 1000 };
const random = seededRandom(1);

/** Stores blobs and backs up the metadata. Then deletes the large one, and has the objects of the others replaced. */
async function outdateBackup(nodes: BucketNodes, clock: Clock) {
  const store = await nodes.start(keeping);
  const digests: Digest[] = [];
  for (const size of [2 * bucketLimits.sharedObjectBlobBytesMax, 100, 100])
    digests.push((await store.write(random.bytes(size))).digest);
  const backup = await nodes.backUp();
  const names = [...nodes.objects.keys()].filter((name) => /^(log|large)\//.test(name));
  await store.delete([digests[0]!.hash]);
  for (let i = 0; i < 2 * bucketPackObjectsCountMin; i++) await store.write(random.bytes(100));
  await sleep(clock, 10_000);
  await store.close();
  return { digests, backup, names, left: () => names.filter((name) => nodes.objects.has(name)) };
}

it('serves all of a restored backup, and a rebuild undoes the delete', () =>
  withTurningNodes(async (nodes, clock) => {
    const { digests, backup } = await outdateBackup(nodes, clock);
    await nodes.restore(backup);
    const restored = await nodes.start(keeping);
    for (const digest of digests) await readWhole(restored, digest);
    expect(await restored.rebuild()).toMatchObject({ lost: 0 });
    await sleep(clock, 1500 * keepDeletedSeconds);
    for (const digest of digests) await readWhole(await nodes.start(), digest);
  }));

it('deletes them at their deadline, and not before it on a server without the setting', () =>
  withTurningNodes(async (nodes, clock) => {
    const { digests, names, left } = await outdateBackup(nodes, clock);
    const store = await nodes.start();
    await store.runMaintenance();
    await store.rebuild();
    expect([left(), await store.stat([digests[0]!.hash])]).toEqual([names, [undefined]]);
    await sleep(clock, 1000 * keepDeletedSeconds + 10_000);
    expect([left(), await nodes.kv.count(prefixRange(textKey(replacedPrefix)))]).toEqual([[], 0]);
  }));

it('erases them in a purge', () =>
  withTurningNodes(async (nodes, clock) => {
    const { left } = await outdateBackup(nodes, clock);
    await (await nodes.start({ ...keeping, isGuest: true })).purge();
    expect(left()).toEqual([]);
  }));

it('reports their size on every server, until they are deleted', () =>
  withTurningNodes(async (nodes, clock) => {
    const { names } = await outdateBackup(nodes, clock);
    const sizeOf = (all: readonly string[]) => all.reduce((sum, name) => sum + nodes.objects.get(name)!.length, 0);
    const store = await nodes.start(keeping);
    await sleep(clock, 15_000);
    const { keptBytes } = await store.usage();
    expect(keptBytes).toBeGreaterThanOrEqual(sizeOf(names));
    expect(keptBytes).toBeLessThan(sizeOf([...nodes.objects.keys()]));
    await sleep(clock, 1500 * keepDeletedSeconds);
    expect(await store.usage()).not.toHaveProperty('keptBytes');
  }));

it('counts the object of a large blob that was written again', () =>
  withTurningNodes(async (nodes, clock) => {
    const store = await nodes.start(keeping);
    const bytes = random.bytes(2 * bucketLimits.sharedObjectBlobBytesMax);
    await store.write(bytes, { collectable: true });
    await store.write(bytes);
    await sleep(clock, 30_000);
    expect([...nodes.objects.keys()].filter((name) => name.startsWith('large/'))).toHaveLength(2);
    expect((await store.usage()).keptBytes).toBeGreaterThanOrEqual(bytes.length);
  }));
