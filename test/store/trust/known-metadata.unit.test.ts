import { expect, it } from 'vitest';
import { bucketRevisionMarkerMilliseconds, knownMetadataObject } from '../../../src/store/trust/known-metadata.js';
import { MemoryObjectStore } from '../../support/bucket/memory-object-store.js';

it('stores the latest revision in a single object, and skips unnecessary writes', async () => {
  const objects = new MemoryObjectStore();
  let now = 0;
  const open = () => knownMetadataObject(objects, { monotonic: () => now });
  const place = open();
  expect(await place.read()).toBeUndefined();
  await place.write({ id: 'cairn-1', revision: 7 });
  await place.advance({ id: 'cairn-1', revision: 8 });
  expect(await open().read()).toEqual({ id: 'cairn-1', revision: 7 });
  now += bucketRevisionMarkerMilliseconds;
  await place.advance({ id: 'cairn-1', revision: 9 });
  expect(await open().read()).toEqual({ id: 'cairn-1', revision: 9 });
  // One server distrusts the metadata, and another one trusts it again.
  for (const [revision, by] of [
    ['distrusted', open()],
    [10, place],
  ] as const) {
    await by.write({ id: 'cairn-1', revision });
    expect(await open().read()).toEqual({ id: 'cairn-1', revision });
    expect(objects.objects.size).toBe(1);
  }
});

it('reads the greatest name if a server died before deleting the others, in any listing order', async () => {
  const objects = new MemoryObjectStore();
  for (const revision of [8, 10, 9])
    await objects.put(`known/${`${revision}`.padStart(16, '0')}-a`, [Buffer.from('\n')]);
  expect(await knownMetadataObject(objects, { monotonic: () => 0 }).read()).toEqual({ id: 'a', revision: 10 });
});
