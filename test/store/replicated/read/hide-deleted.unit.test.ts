// What readers see of the blobs on a stale replica.

import { expect, it, vi } from 'vitest';
import { CairnError } from '../../../../src/base/errors.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { MemoryCluster, roundPlacement } from '../../../support/cluster/memory-cluster.js';

const names = ['a', 'b', 'c'];
const bytes = Buffer.from('on a stale node');
const { hash } = digestBlob(bytes);

it.each([
  { name: 'hides a deleted blob', isDeleted: true, down: [], isStoredAgain: false, want: false },
  { name: 'hides it while another replica is down', isDeleted: true, down: ['b'], isStoredAgain: false, want: false },
  { name: 'serves a blob that was stored again', isDeleted: true, down: ['b'], isStoredAgain: true, want: true },
  {
    name: 'serves the last copy of a blob that was not deleted',
    isDeleted: false,
    down: [],
    isStoredAgain: false,
    want: true,
  },
])('$name', async ({ isDeleted, down, isStoredAgain, want }) => {
  const cluster = await MemoryCluster.open({ names, placement: roundPlacement(names, 3, 0) });
  const without = async (name: string, change: () => Promise<unknown>) => {
    for (const nodes of [cluster.down, cluster.silent]) nodes.add(name);
    await change();
    for (const nodes of [cluster.down, cluster.silent]) nodes.delete(name);
  };
  await cluster.stores.get('c')!.write(bytes);
  await without('c', () => cluster.storeAt('a').delete([isDeleted ? hash : digestBlob(Buffer.from('other')).hash]));
  if (isStoredAgain) await without('a', () => cluster.storeAt('b').write(bytes));
  await cluster.readBehind();
  for (const name of down) for (const nodes of [cluster.down, cluster.silent]) nodes.add(name);
  for (const reader of ['a', 'c']) {
    const store = cluster.storeAt(reader);
    const [[stat], handle] = await Promise.all([store.stat([hash]), store.open(hash)]);
    await handle?.close();
    expect([stat !== undefined, handle !== undefined]).toEqual([want, want]);
  }
  await cluster.close();
});

it.each([
  { isDeleted: true, code: 'unavailable' },
  { isDeleted: false, code: 'corrupt' },
])('reports an unreadable copy as $code in an outage (deleted: $isDeleted)', async ({ isDeleted, code }) => {
  const cluster = await MemoryCluster.open({ names, placement: roundPlacement(names, 3, 0) });
  await cluster.staleMarks.mark(() => [{ nodeId: 'c', partition: 0 }]);
  if (isDeleted) await cluster.tombstones.record([hash], 'deleted');
  await cluster.readBehind();
  vi.spyOn(cluster.staleMarks, 'staleSince').mockRejectedValue(new CairnError('unavailable', 'no leader'));
  vi.spyOn(cluster.stores.get('c')!, 'open').mockResolvedValue({
    digest: digestBlob(bytes),
    localPath: undefined,
    read: () => Promise.reject(new CairnError('corrupt', 'a chunk is missing')),
    close: async () => {},
  });
  const handle = await cluster.storeAt('a').open(hash);
  await expect(handle!.read({ start: 0, end: 1 })).rejects.toMatchObject({ code });
  await handle!.close();
  await cluster.close();
});

it('reads synchronously only from a current replica', async () => {
  const cluster = await MemoryCluster.open({ names, placement: roundPlacement(names, 3, 0) });
  for (const store of cluster.stores.values()) Object.assign(store, { readRangeNow: () => bytes });
  await cluster.staleMarks.mark(() => [{ nodeId: 'c', partition: 0 }]);
  await cluster.readBehind();
  const readAt = (name: string) =>
    cluster.storeAt(name).readRangeNow(digestBlob(bytes), { start: 0, end: bytes.length }, new Uint8Array(100));
  expect(names.map(readAt)).toEqual([bytes, bytes, undefined]);
  await cluster.close();
});
