import { expect, it } from 'vitest';
import { type BlobHash, hashesEqual } from '../../../../src/base/digest.js';
import { type BlobUse, noUse } from '../../../../src/store/bucket/delete/blob-use.js';
import { BucketNodes } from '../../../support/bucket/bucket-nodes.js';
import { MemoryObjectStore } from '../../../support/bucket/memory-object-store.js';
import { seededRandom } from '../../../support/simulation/random.js';

it('evicts only standalone blobs that no client of any node has used', async () => {
  const nodes = await BucketNodes.open();
  try {
    const random = seededRandom(1);
    const used: BlobHash[] = [];
    const use: BlobUse = {
      ...noUse,
      findUsed: (blobs, seconds) =>
        blobs.filter((blob) => seconds === 60 && used.some((one) => hashesEqual(one, blob))),
    };
    const [first, second] = [await nodes.start({ use }), await nodes.start({ use })];
    const blobs: BlobHash[] = [];
    for (let i = 0; i < 3; i++)
      blobs.push((await first.write(random.bytes(100), i === 2 ? { collectable: true } : {})).digest.hash);
    used.push(blobs[0]!);
    const prepared = await first.prepare(blobs, { unusedSeconds: 60 });
    expect(prepared.blobs).toEqual([blobs[1]]);
    expect((await prepared.commit(blobs)).deleted).toEqual([blobs[1]]);
    expect(await second.stat(blobs)).toEqual([{ size: 100 }, undefined, { size: 100 }]);

    // A node whose clients rely on every blob.
    await nodes.start();
    used.length = 0;
    expect((await (await first.prepare(blobs, { unusedSeconds: 60 })).commit(blobs)).deleted).toEqual([]);
  } finally {
    await nodes.close();
  }
});

it.each([1, 2])('wakes a caller that waits for a delete, even if no revision follows: %i nodes', async (count) => {
  const nodes = await BucketNodes.open();
  try {
    const objects = new MemoryObjectStore(nodes.objects);
    const quiet = { maintenanceIntervalMilliseconds: 3_600_000 };
    const store = await nodes.start({ objects, ...quiet });
    if (count > 1) await nodes.start(quiet);
    const { hash } = (await store.write(Buffer.from('soon gone'))).digest;
    const put = objects.put.bind(objects);
    let asked: Promise<unknown> | undefined;
    objects.put = (...object) => {
      asked ??= Promise.all([store.open(hash), store.stat([hash], { intent: 'keep' })]);
      return put(...object);
    };
    expect(await store.delete([hash])).toEqual([true]);
    expect(await asked).toEqual([undefined, [undefined]]);
  } finally {
    await nodes.close();
  }
});
