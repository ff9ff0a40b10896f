// What cold reads of small blobs fetch from the bucket.

import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { concurrently } from '../../../../src/base/async/concurrently.js';
import type { Digest } from '../../../../src/base/digest.js';
import { BucketNodes, readWhole } from '../../../support/bucket/bucket-nodes.js';
import { bucketWorker } from '../../../support/bucket/bucket-worker.js';
import { CountedReads } from '../../../support/bucket/counted-reads.js';
import { seededRandom } from '../../../support/simulation/random.js';

const blobBytes = 5000;
const maintenanceIntervalMilliseconds = 3_600_000;
let nodes: BucketNodes;
let small: Digest[];
let long: Digest;

beforeAll(async () => {
  nodes = await BucketNodes.open();
  const writer = await nodes.start({ maintenanceIntervalMilliseconds });
  const write = async (size: number, i: number) => (await writer.write(Buffer.alloc(size, `${i} `))).digest;
  const writes = Array.from({ length: 3000 }, (_, i) => write(blobBytes, i));
  long = await write(700_000, 0);
  small = await Promise.all(writes);
});
afterAll(() => nodes.close());

describe.each(['the main thread', 'a worker'])('in %s', (thread) => {
  async function readCold(blobs: readonly Digest[], concurrency: number, cacheBytesMax: number) {
    const objects = new CountedReads(nodes.objects);
    const node = await nodes.start({ objects, cacheBytesMax, maintenanceIntervalMilliseconds });
    const store = thread === 'a worker' ? await bucketWorker(node.share()) : node;
    objects.take();
    await concurrently(blobs, concurrency, undefined, (blob) => readWhole(store, blob));
    return objects.take();
  }

  it.each([10, 500])('%i random reads fetch at most four times their size', async (count) => {
    const random = seededRandom(1);
    const blobs = Array.from({ length: count }, () => small[random.below(small.length)]!);
    const { requests, bytes } = await readCold(blobs, 4, 1 << 20);
    expect(bytes).toBeLessThanOrEqual(4 * count * blobBytes);
    expect(requests).toBeLessThanOrEqual(1.1 * count);
  });

  it.each([1, 64])('blobs that were written together share requests, read %i at a time', async (concurrency) => {
    const { requests, bytes } = await readCold(small, concurrency, 64 << 20);
    expect(requests).toBeLessThan(small.length / 40);
    expect(bytes).toBeLessThan(1.1 * small.length * blobBytes);
  });

  it('they also share requests if each batch is read in another order', async () => {
    const batches = Array.from({ length: small.length / 200 }, (_, i) => small.slice(200 * i, 200 * (i + 1)));
    const blobs = batches.flatMap((batch) => batch.sort((a, b) => Buffer.compare(a.hash, b.hash)));
    expect((await readCold(blobs, 64, 64 << 20)).requests).toBeLessThan(small.length / 15);
  });

  it('a long record takes one request', async () => {
    const { requests, bytes } = await readCold([long], 1, 64 << 20);
    expect(requests).toBe(1);
    expect(bytes).toBeLessThan(1.1 * long.size);
  });
});
