// Writes and deletes without a pause on a simulated clock, at a bucket's latency. Packs are scaled down to 512 KiB, so that the live bytes fill 30.

import { expect, it } from 'vitest';
import { sleep } from '../../../../src/base/clock.js';
import type { Digest } from '../../../../src/base/digest.js';
import { bucketLimits } from '../../../../src/base/limits/bucket.js';
import { BucketNodes, readWhole } from '../../../support/bucket/bucket-nodes.js';
import { FaultyObjectStore } from '../../../support/bucket/faulty-object-store.js';
import { MemoryObjectStore } from '../../../support/bucket/memory-object-store.js';
import { FaultFileSystem } from '../../../support/disk/fault-file-system.js';
import { lowerLimits } from '../../../support/runner/lower-limits.js';
import { seededRandom } from '../../../support/simulation/random.js';
import { TurnClock } from '../../../support/time/turn-clock.js';

const [blobBytes, liveCount] = [5000, 3000];
const noFaults = {
  slowMilliseconds: 0,
  lateMilliseconds: 0,
  slow: 0,
  refused: 0,
  responseLost: 0,
  late: 0,
  repeated: 0,
};

it('keeps the bucket within 1.5 times the live bytes, in few objects, for an hour', async () => {
  lowerLimits(bucketLimits, {
    bucketPackBytesMax: bucketLimits.bucketPackBytesMax / 64,
    bucketPackFreedBytesMin: bucketLimits.bucketPackFreedBytesMin / 64,
  });
  const [clock, random] = [new TurnClock(30), seededRandom(1)];
  const nodes = await BucketNodes.open(clock);
  const start = () => {
    const inner = new MemoryObjectStore(nodes.objects);
    const objects = new FaultyObjectStore({ inner, clock, random, faults: { ...noFaults, usualMilliseconds: 30 } });
    return nodes.start({
      objects,
      random,
      fs: new FaultFileSystem(),
      directory: '/disk',
      cacheBytesMax: 0,
      recordlessMin: 1000,
    });
  };
  try {
    const store = await start();
    const live: Digest[] = [];
    const most = { bytes: 0, objects: 0 };
    for (let second = 1; second <= 3600; second++) {
      const next = sleep(clock, 1000);
      const written = await Promise.all(Array.from({ length: 4 }, () => store.write(random.bytes(blobBytes))));
      live.push(...written.map(({ digest }) => digest));
      if (second % 5 === 0 && live.length > liveCount) {
        // Random deletes are the worst case: they leave dead bytes in every object.
        const length = live.length - liveCount;
        await store.delete(Array.from({ length }, () => live.splice(random.below(live.length), 1)[0]!.hash));
      }
      most.bytes = Math.max(
        most.bytes,
        [...nodes.objects.values()].reduce((sum, { length }) => sum + length, 0),
      );
      most.objects = Math.max(most.objects, nodes.objects.size);
      await next;
    }
    expect(most.bytes / (liveCount * blobBytes)).toBeLessThanOrEqual(1.5);
    expect(most.objects).toBeLessThan(150);
    const fresh = await start();
    expect(await fresh.list({ limit: 2 * liveCount })).toHaveLength(liveCount);
    await Promise.all(live.map((digest) => readWhole(fresh, digest)));
  } finally {
    await nodes.close();
    clock.stop();
  }
});
