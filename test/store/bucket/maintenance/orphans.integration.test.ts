import { expect, it } from 'vitest';
import { type Clock, sleep } from '../../../../src/base/clock.js';
import type { Digest } from '../../../../src/base/digest.js';
import { bucketLimits } from '../../../../src/base/limits/bucket.js';
import type { BlobStore } from '../../../../src/base/store/blob-store.js';
import { bucketFirstOrphanScanMilliseconds } from '../../../../src/store/bucket/maintenance/session-maintenance.js';
import { type BucketNodes, withTurningNodes } from '../../../support/bucket/bucket-nodes.js';
import { blobItem } from '../../../support/bucket/fill-bucket.js';
import { seededRandom } from '../../../support/simulation/random.js';

const random = seededRandom(1);
const [small, large, unknown] = [100, 2 * bucketLimits.sharedObjectBlobBytesMax, 200].map((size) =>
  random.bytes(size),
) as [Uint8Array, Uint8Array, Uint8Array];

async function endOf(store: BlobStore, { hash, size }: Digest): Promise<Uint8Array> {
  const handle = await store.open(hash);
  try {
    return await handle!.read({ start: size - 50, end: size });
  } finally {
    await handle?.close();
  }
}

/** Each start replaces the marker. */
const lastingObjects = ({ objects }: BucketNodes) =>
  [...objects.keys()].filter((name) => !name.startsWith('probes/marker-'));

/** A bucket whose only server stored two blobs and stopped, with a way to run orphan collection on the next server. */
async function useBucket(nodes: BucketNodes, clock: Clock) {
  const first = await nodes.start();
  const written = [(await first.write(small)).digest, (await first.write(large)).digest];
  const needed = lastingObjects(nodes).filter((name) => !name.startsWith('generation/'));
  await first.close();
  const session = needed.find((name) => name.startsWith('large/'))!.split('/')[1]!;
  const sweep = async () => {
    const second = await nodes.start();
    await sleep(clock, 2 * bucketFirstOrphanScanMilliseconds);
    return second;
  };
  return { written, needed, session, sweep };
}

it('deletes the orphans of ended sessions, but never what may be the only copy of a blob', () =>
  withTurningNodes(async (nodes, clock) => {
    const { written, needed, session, sweep } = await useBucket(nodes, clock);
    const left = [`log/${session}/99-1`, `log/${session}/p9-1`];
    for (const name of left) nodes.leave(name, [blobItem(small)]);
    const alone = needed.find((name) => name.startsWith('large/'))!.replace(/\d+-/, '99-');
    nodes.objects.set(alone, large);
    const kept = `log/${session}/98-1`;
    nodes.leave(kept, [blobItem(unknown)]);
    const second = await sweep();
    expect([...left, alone].filter((name) => nodes.objects.has(name))).toEqual([]);
    expect([...needed, kept].filter((name) => !nodes.objects.has(name))).toEqual([]);
    expect(second.difference).toEqual({ forgotten: 0, missing: 0 });
    expect(await endOf(second, written[0]!)).toEqual(small.subarray(-50));
    expect(await endOf(second, written[1]!)).toEqual(large.subarray(-50));
  }));

it.each<{ name: string; leave: (nodes: BucketNodes, session: string) => void }>([
  {
    name: 'of a server that the metadata does not know',
    leave: (nodes) => nodes.leave(`log/${'f'.repeat(16)}/1-0`, [blobItem(unknown)]),
  },
  {
    name: 'that is newer than the metadata',
    leave: (nodes, session) => nodes.leave(`log/${session}/99-1000`, [blobItem(unknown)]),
  },
])('deletes nothing when there is an object $name', ({ leave }) =>
  withTurningNodes(async (nodes, clock) => {
    const { session, sweep } = await useBucket(nodes, clock);
    nodes.leave(`log/${session}/98-1`, [blobItem(small)]);
    leave(nodes, session);
    const before = lastingObjects(nodes);
    const second = await sweep();
    expect(second.difference.forgotten).toBeGreaterThan(0);
    expect(before.filter((name) => !nodes.objects.has(name))).toEqual([]);
    expect(() => second.throwIfMetadataIncomplete()).toThrow('cairn rebuild');
  }),
);
