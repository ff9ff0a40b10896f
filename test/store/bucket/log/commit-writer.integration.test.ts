import { expect, it } from 'vitest';
import { sleep } from '../../../../src/base/clock.js';
import { bucketLimits } from '../../../../src/base/limits/bucket.js';
import { withTurningNodes } from '../../../support/bucket/bucket-nodes.js';
import { seededRandom } from '../../../support/simulation/random.js';

const maintenanceIntervalMilliseconds = 3_600_000;

it.each([
  { commitWindowMilliseconds: undefined, want: 25 },
  { commitWindowMilliseconds: 1000, want: 4 },
])(
  'makes $want commits of 25 writes, ten a second, with a window of $commitWindowMilliseconds',
  ({ want, ...options }) =>
    withTurningNodes(async (nodes, clock) => {
      const store = await nodes.start({ ...options, maintenanceIntervalMilliseconds });
      await Promise.all(
        Array.from({ length: 25 }, (_, i) => sleep(clock, 100 * i).then(() => store.write(Buffer.from(`blob ${i}`)))),
      );
      expect([...nodes.objects.keys()].filter((name) => name.startsWith('log/'))).toHaveLength(want);
    }),
);

it.each([
  { name: 'a full commit', count: 4, bytes: bucketLimits.sharedObjectBlobBytesMax },
  { name: 'a large blob', count: 1, bytes: bucketLimits.sharedObjectBlobBytesMax + 1 },
])('does not hold back $name for the window', ({ count, bytes }) =>
  withTurningNodes(async (nodes) => {
    const random = seededRandom(1);
    // This window never ends.
    const store = await nodes.start({ commitWindowMilliseconds: 1e12, maintenanceIntervalMilliseconds });
    await store.write(random.bytes(10));
    await Promise.all(Array.from({ length: count }, () => store.write(random.bytes(bytes))));
    expect(await store.list({ limit: 10 })).toHaveLength(count + 1);
  }),
);
