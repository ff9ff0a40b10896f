import { expect, it, onTestFinished, vi } from 'vitest';
import type { BlobHash } from '../../../../src/base/digest.js';
import { CairnError } from '../../../../src/base/errors.js';
import { BucketNodes } from '../../../support/bucket/bucket-nodes.js';
import { MemoryObjectStore } from '../../../support/bucket/memory-object-store.js';
import { seededRandom } from '../../../support/simulation/random.js';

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

it('continues after objects that the bucket refuses to read, and lists their blobs until it can', async () => {
  const nodes = await BucketNodes.open();
  onTestFinished(() => nodes.close());
  const objects = new MemoryObjectStore(nodes.objects);
  const store = await nodes.start({ objects });
  const random = seededRandom(2);
  const { digest: small } = await store.write(random.bytes(100_000));
  const archived = [...nodes.objects.keys()].filter((name) => name.startsWith('log/'));
  const { digest: large } = await store.write(random.bytes(2_000_000));
  await store.write(random.bytes(200_000));
  const get = objects.get.bind(objects);
  const refusal = new CairnError('storage', '403 InvalidObjectState', { reason: 'bucket_refused' });
  const refusing = vi
    .spyOn(objects, 'get')
    .mockImplementation((name, ...rest) =>
      archived.includes(name) || name.startsWith('large/') ? Promise.reject(refusal) : get(name, ...rest),
    );

  expect(await store.scrub({})).toMatchObject({ blobs: 1, damaged: 0, unreadable: 2 });
  const other = await nodes.start();
  expect((await other.readUnreadable()).listed.map(({ size }) => size).sort()).toEqual([small.size, large.size]);
  await expect(store.check({ onDamaged() {} })).rejects.toBe(refusal);
  // Wrong credentials say nothing about the objects.
  refusing.mockRejectedValue(refusal);
  await expect(store.scrub({})).rejects.toBe(refusal);
  refusing.mockRestore();
  expect(await store.scrub({})).toMatchObject({ blobs: 3, damaged: 0, unreadable: 0 });
});
