import { expect, it } from 'vitest';
import type { BlobHash } from '../../../../src/base/digest.js';
import { BucketNodes } from '../../../support/bucket-nodes.js';
import { seededRandom } from '../../../support/random.js';

it('finds damaged blobs, which then count as missing', async () => {
  const nodes = await BucketNodes.open();
  try {
    const store = await nodes.start();
    const random = seededRandom(1);
    const blobs = [100, 200, 2_000_000].map((size) => random.bytes(size));
    const hashes: BlobHash[] = [];
    for (const blob of blobs) hashes.push((await store.write(blob)).digest.hash);
    for (const bytes of nodes.objects.values()) {
      for (const blob of [blobs[0]!, blobs[2]!]) {
        const at = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).indexOf(blob);
        if (at >= 0) bytes[at + 50]! ^= 1;
      }
    }
    expect(await store.scrub({})).toMatchObject({ blobs: 3, damaged: 2 });
    expect(store.damagedCount).toBe(2);
    expect(await store.stat(hashes)).toEqual([undefined, { size: 200 }, undefined]);
    await store.write(blobs[2]!);
    expect(await store.scrub({})).toMatchObject({ blobs: 2, damaged: 0 });
  } finally {
    await nodes.close();
  }
});
