// The rebalancer of a single node. The simulated cluster covers whole nodes.

import { expect, it } from 'vitest';
import { sleep, systemClock } from '../../../../src/base/clock.js';
import { CairnError } from '../../../../src/base/errors.js';
import { prefixRange, textKey } from '../../../../src/meta/keys.js';
import { movedPrefix } from '../../../../src/store/replicated/placement/move-reports.js';
import { backfillPartition } from '../../../../src/store/replicated/repair/backfill.js';
import {
  antiEntropyPauseMillisecondsMax,
  Rebalancer,
  strayScanMilliseconds,
} from '../../../../src/store/replicated/repair/rebalancer.js';
import { MemoryCluster } from '../../../support/cluster/memory-cluster.js';
import { tasksOn } from '../../../support/time/tasks.js';
import { TurnClock } from '../../../support/time/turn-clock.js';

it.each([
  { name: 'reports when a node has blobs only of its own partitions', replicas: ['a'], leaving: [], isNotified: true },
  {
    name: 'does not report while a node has blobs that it cannot hand off',
    replicas: ['b'],
    leaving: ['a'],
    isNotified: false,
  },
])('$name', async ({ replicas, leaving, isNotified }) => {
  const clock = new TurnClock(antiEntropyPauseMillisecondsMax / 2);
  const placement = { bits: 0, partitions: [{ replicas, joining: [], leaving }] };
  const cluster = await MemoryCluster.open({ names: ['a', 'b'], placement, clock });
  cluster.down.add('b');
  let notifiedCount = 0;
  const mover = new Rebalancer({
    ...cluster.moveDepsAt('a'),
    kv: cluster.kv,
    onInPlace: async () => void notifiedCount++,
    tasks: tasksOn(clock),
  });
  mover.start();
  await sleep(clock, 5 * antiEntropyPauseMillisecondsMax);
  await mover.close();
  expect(notifiedCount > 0).toBe(isNotified);
  await cluster.close();
  clock.stop();
});

it.each(['blobs', 'key records'])('reports stray pre-existing %s soon after the first placement', async (what) => {
  const clock = new TurnClock(strayScanMilliseconds / 2);
  const nowhere = { bits: 0, partitions: [{ replicas: [], joining: [], leaving: [] }] };
  const cluster = await MemoryCluster.open({ names: ['a', 'b'], placement: nowhere, clock });
  if (what === 'blobs') await cluster.stores.get('a')!.write(Buffer.from('from before'));
  const deps = cluster.moveDepsAt('a', { hasPreexistingBlobs: () => true });
  const mover = new Rebalancer({
    ...deps,
    keyRecords: { ...deps.keyRecords, hasLocal: async () => what === 'key records' },
    kv: cluster.kv,
    onInPlace: async () => {},
    tasks: tasksOn(clock),
  });
  mover.start();
  const readReports = async () => (await cluster.kv.range(prefixRange(textKey(movedPrefix)))).items.length;
  await sleep(clock, 3 * strayScanMilliseconds);
  expect(await readReports()).toBe(0);
  cluster.placement = { bits: 0, partitions: [{ replicas: ['b'], joining: [], leaving: [] }] };
  await sleep(clock, 3 * strayScanMilliseconds);
  expect(await readReports()).toBe(1);
  await mover.close();
  await cluster.close();
  clock.stop();
});

it('moves a partition only once, even if the map shows other changes first', async () => {
  const placement = { bits: 0, partitions: [{ replicas: ['b'], joining: ['a'], leaving: [] }] };
  const cluster = await MemoryCluster.open({ names: ['a', 'b'], placement });
  const { staleMarks } = cluster;
  const deps = cluster.moveDepsAt('a');
  let notifyChange = () => {};
  let [begunCount, endedCount] = [0, 0];
  const mover = new Rebalancer({
    ...deps,
    map: {
      ...deps.map,
      onChange(listener) {
        notifyChange = listener;
        return () => {};
      },
    },
    staleMarks: {
      staleSince: (missed) => staleMarks.staleSince(missed),
      mark: (missed) => staleMarks.mark(missed),
      beginBackfill(...fill) {
        begunCount++;
        return staleMarks.beginBackfill(...fill);
      },
      endBackfill: (...fill) => staleMarks.endBackfill(...fill).finally(() => endedCount++),
    },
    kv: cluster.kv,
    onInPlace: async () => {},
    tasks: tasksOn(systemClock),
  });
  mover.start();
  await expect.poll(() => endedCount).toBe(1);
  notifyChange();
  await mover.close();
  expect(begunCount).toBe(1);
  await cluster.close();
});

it.each([
  { name: 'a partition that fails', code: 'unavailable', attemptsPerMinute: 8 * 24 },
  { name: 'all partitions while the disk is full', code: 'no_space', attemptsPerMinute: 8 * 4 },
] as const)('leaves $name alone for a while, and longer each time', async ({ code, attemptsPerMinute }) => {
  const clock = new TurnClock(500);
  const placement = { bits: 3, partitions: Array(8).fill({ replicas: ['b'], joining: ['a'], leaving: [] }) };
  const cluster = await MemoryCluster.open({ names: ['a', 'b'], placement, clock });
  for (let i = 0; i < 100; i++) await cluster.stores.get('b')!.write(Buffer.from(`blob ${i}`));
  let attempts = 0;
  let isPossible = false;
  const mover = new Rebalancer({
    ...cluster.moveDepsAt('a'),
    async throttle() {
      attempts++;
      if (!isPossible) throw new CairnError(code, 'not now');
    },
    kv: cluster.kv,
    onInPlace: async () => {},
    tasks: tasksOn(clock),
  });
  mover.start();
  await sleep(clock, 60_000);
  const before = attempts;
  await sleep(clock, 3 * 60_000);
  expect(before).toBeGreaterThan(0);
  expect(attempts - before).toBeLessThanOrEqual(3 * attemptsPerMinute);
  isPossible = true;
  await expect.poll(async () => (await cluster.stores.get('a')!.list({ limit: 1000 })).length).toBe(100);
  await mover.close();
  await cluster.close();
  clock.stop();
});

it.each([
  { waitsCount: 2, warns: false },
  { waitsCount: 8, warns: true },
])('warns ($warns) if a move waits $waitsCount times for another node', async ({ waitsCount, warns }) => {
  const clock = new TurnClock(500);
  const placement = { bits: 0, partitions: [{ replicas: ['b'], joining: ['a'], leaving: [] }] };
  const cluster = await MemoryCluster.open({ names: ['a', 'b'], placement, clock });
  const warnings: unknown[] = [];
  let attempts = 0;
  const writesSettled = async () => {
    if (attempts++ < waitsCount) throw new CairnError('unavailable', 'b has not received the current placement yet');
  };
  const mover = new Rebalancer({
    ...cluster.moveDepsAt('a', { writesSettled }),
    kv: cluster.kv,
    onInPlace: async () => {},
    tasks: tasksOn(clock, (error) => warnings.push(error)),
  });
  mover.start();
  await expect.poll(() => attempts).toBeGreaterThan(waitsCount);
  await mover.close();
  await cluster.close();
  clock.stop();
  expect(warnings.length > 0).toBe(warns);
});

it.each([
  { name: 'is restored by anti-entropy', isClean: true, hasMoved: false, count: 3 },
  { name: 'is restored after a change of address', isClean: true, hasMoved: true, count: 3 },
  { name: 'is dropped after an unclean stop, which may hide a rollback', isClean: false, hasMoved: false, count: 0 },
  { name: 'is dropped if the delete may have overtaken a write', isClean: true, startsFirst: true, count: 0 },
])('a deleted blob that is on one disk again $name', async ({ isClean, hasMoved, startsFirst, count }) => {
  const clock = new TurnClock(antiEntropyPauseMillisecondsMax / 2);
  const names = ['a', 'b', 'c'];
  const placement = { bits: 0, partitions: [{ replicas: names, joining: [], leaving: [] }] };
  const cluster = await MemoryCluster.open({ names, placement, clock });
  const bytes = Buffer.from('stored twice');
  const { digest } = await cluster.storeAt('a').write(bytes, { copiesMin: 3 });
  await cluster.storeAt('a').delete([digest.hash]);
  await cluster.stores.get('a')!.write(bytes);
  const [deletedAt] = (await cluster.tombstones.find([digest.hash])).values();
  const mover = new Rebalancer({
    ...cluster.moveDepsAt('a'),
    map: { ...cluster.mapAt('a'), revision: startsFirst ? deletedAt! - 1 : deletedAt! },
    kv: cluster.kv,
    needsComparison: !isClean,
    onInPlace: async () => {},
    tasks: tasksOn(clock),
  });
  if (hasMoved) mover.compareAgain();
  mover.start();
  await sleep(clock, 3 * antiEntropyPauseMillisecondsMax);
  await mover.close();
  await cluster.readBehind();
  for (const name of ['b', 'c']) for await (const _ of backfillPartition(cluster.moveDepsAt(name), 0));
  const lists = await Promise.all([...cluster.stores.values()].map((store) => store.list({ limit: 10 })));
  expect(lists.flat()).toEqual(Array(count).fill(digest));
  await cluster.close();
  clock.stop();
});
