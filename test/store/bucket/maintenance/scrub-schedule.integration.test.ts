import { expect, it } from 'vitest';
import { sleep } from '../../../../src/base/clock.js';
import { CairnError } from '../../../../src/base/errors.js';
import { bucketLimits } from '../../../../src/base/limits/bucket.js';
import { taskLimits } from '../../../../src/base/limits/task.js';
import type { ObjectStore } from '../../../../src/lib/object-store/object-store.js';
import { bucketPackObjectsCountMin } from '../../../../src/store/bucket/maintenance/pack-queues.js';
import { type BucketNodes, withTurningNodes } from '../../../support/bucket/bucket-nodes.js';
import { MemoryObjectStore } from '../../../support/bucket/memory-object-store.js';
import { seededRandom } from '../../../support/simulation/random.js';

const random = seededRandom(1);
const small = random.bytes(200);
const large = [1, 2, 3].map(() => random.bytes(bucketLimits.sharedObjectBlobBytesMax + 1));
const tick = taskLimits.scrubDelayMilliseconds;

/** Starts a node that scrubs every other tick or so, and awaits `onRead` before it reads a large object. */
function startScrubbing(nodes: BucketNodes, onRead: (name: string) => unknown) {
  const objects = new MemoryObjectStore(nodes.objects);
  const get: ObjectStore['get'] = objects.get.bind(objects);
  objects.get = async (name, ...rest) => {
    // The scan for lost objects reads only one byte.
    if (name.startsWith('large/') && rest[0]?.end !== 1) await onRead(name);
    return get(name, ...rest);
  };
  return nodes.start({ objects, scrubIntervalSeconds: (1.9 * tick) / 1000 });
}

function damage(nodes: BucketNodes, blob: Uint8Array): void {
  for (const bytes of nodes.objects.values()) {
    const at = Buffer.from(bytes).indexOf(blob);
    if (at >= 0) bytes[at + 50]! ^= 1;
  }
}

it('is off by default, and otherwise runs once per interval on one node', () =>
  withTurningNodes(async (nodes, clock) => {
    const unscheduled = await nodes.start();
    for (const blob of [small, ...large]) await unscheduled.write(blob);
    for (const blob of [small, large[0]!]) damage(nodes, blob);
    await sleep(clock, 1.5 * tick);
    expect(unscheduled).toMatchObject({ checkedSince: 0, damagedCount: 0 });
    await unscheduled.close();
    let reads = 0;
    const stores = [await startScrubbing(nodes, () => reads++), await startScrubbing(nodes, () => reads++)];
    await sleep(clock, 2.5 * tick);
    expect(reads).toBe(3);
    for (const store of stores) expect([store.damagedCount, store.checkedSince > 0]).toEqual([2, true]);
    await sleep(clock, tick);
    expect(reads).toBe(5);
  }));

it('is resumed by another node, which knows the objects that the bucket has refused', () =>
  withTurningNodes(async (nodes, clock) => {
    const reads: string[] = [];
    const closed = Promise.withResolvers<void>();
    const first = await startScrubbing(nodes, async (name) => {
      if (reads.push(name) === 1) throw new CairnError('storage', 'archived', { reason: 'bucket_refused' });
      if (reads.length < 3) return;
      void first.close().then(closed.resolve);
      await sleep(clock, 1000);
    });
    for (const blob of large) await first.write(blob);
    await closed.promise;
    const closedAt = clock.now();
    const second = await startScrubbing(nodes, (name) => reads.push(name));
    await sleep(clock, 1.5 * tick);
    expect(reads.slice(3)).toEqual([reads[2]]);
    expect(second.checkedSince).toBeGreaterThan(0);
    expect(second.checkedSince).toBeLessThan(closedAt);
    expect((await second.readUnreadable()).count).toBe(1);
  }));

it('marks a damaged blob whose record is packed during its check', () =>
  withTurningNodes(async (nodes, clock) => {
    let reads = 0;
    const store = await startScrubbing(nodes, async () => {
      if (reads++ > 0) return;
      for (let i = 0; i < bucketPackObjectsCountMin; i++) await store.write(random.bytes(10));
      await sleep(clock, 10_000);
    });
    await store.write(large[0]!);
    damage(nodes, large[0]!);
    await sleep(clock, 1.9 * tick);
    expect([store.damagedCount, reads]).toEqual([1, 1]);
  }));
