import { expect, it, vi } from 'vitest';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { LfsFilter, shareLfsFilter } from '../../../src/names/cache-key/lfs-filter.js';
import { LfsIndex } from '../../../src/names/cache-key/lfs-index.js';
import { encodeLfsObject, lfsKeys } from '../../../src/names/cache-key/lfs-rows.js';
import { openMemoryKv } from '../../support/servers/retained.js';

const blob = digestBlob(Buffer.from('recorded'));
const oid = blob.hash;
const unrecorded = digestBlob(Buffer.from('unrecorded')).hash;

it('follows the rows, and rules out nothing while it cannot', async () => {
  const kv = await openMemoryKv();
  const put = (repository: string) =>
    kv.txn({
      success: [
        { kind: 'put', key: lfsKeys.object(repository, oid), value: encodeLfsObject({ repository, oid, blob }) },
      ],
    });
  await put('a');
  const filter = new LfsFilter(shareLfsFilter());
  const failed = Promise.withResolvers<unknown>();
  const index = new LfsIndex({ kv, filter, onFailed: failed.resolve });
  vi.spyOn(kv, 'range').mockRejectedValueOnce(new Error('away'));
  await expect(index.repositoriesOf([oid])).rejects.toThrow();
  expect(filter.mayHave(unrecorded)).toBe(true);

  expect(await index.repositoriesOf([oid, unrecorded])).toEqual([['a'], []]);
  expect([filter.mayHave(oid), filter.mayHave(unrecorded)]).toEqual([true, false]);
  await index.reached((await put('b')).revision);
  expect(await index.repositoriesOf([oid])).toEqual([['a', 'b']]);

  await kv.close();
  await failed.promise;
  expect(filter.mayHave(unrecorded)).toBe(true);
  await expect(index.repositoriesOf([unrecorded])).rejects.toMatchObject({ code: 'unavailable' });
});
