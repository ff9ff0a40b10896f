import { expect, it } from 'vitest';
import { encodeOwner, ownerKey } from '../../src/backup/repository-rows.js';
import { listOf, rebuildFromList, type SnapshotList } from '../../src/backup/snapshot-list.js';
import { buildTree } from '../../src/format/tree/build-tree.js';
import { nodesOf } from '../../src/format/tree/node-source.js';
import { treeBlobs } from '../../src/format/tree/tree-blobs.js';
import type { TreeItem } from '../../src/format/tree/tree-item.js';
import { TreeReader } from '../../src/format/tree/tree-reader.js';
import { dataKinds } from '../../src/server/data-kinds.js';
import { openMemoryKv } from '../support/servers/retained.js';
import { seededRandom } from '../support/simulation/random.js';
import { backUp, openOriginal, openRepositoryIn, restored } from '../support/stores/backups.js';
import { MemoryStore } from '../support/stores/memory-store.js';

/** A repository with one snapshot. `saved` has each list that it would have written. */
async function backUpOnce() {
  const [original, store, kv] = [await openOriginal(), new MemoryStore(), await openMemoryKv()];
  const saved: SnapshotList[] = [];
  const rest = { store, compact: async () => {}, close: async () => {} };
  const saveList = async () => void saved.push((await listOf(kv))!);
  const repository = await openRepositoryIn({ kv, saveList, ...rest });
  await original.files.upload('first', Buffer.from('first'));
  await backUp(original, repository);
  await repository.finish();
  await saveList();
  const rebuild = async (list: SnapshotList) => {
    const empty = await openMemoryKv();
    await rebuildFromList(empty, store, dataKinds, list);
    return openRepositoryIn({ kv: empty, ...rest });
  };
  // A search takes only the snapshots that are newer than the listed ones.
  const { storedAt } = await repository.find();
  await expect.poll(() => Date.now(), { interval: 1 }).toBeGreaterThan(storedAt);
  return { kv, original, store, repository, saved, rebuild };
}

it('lists a snapshot before anything is pruned', async () => {
  const { original, repository, saved, rebuild } = await backUpOnce();
  const { taken } = await backUp(original, repository);
  expect(await (await rebuild(saved.at(-1)!)).find()).toMatchObject({ version: 2, tree: taken.tree, host: 'here' });
});

it('finds a finished snapshot with the list from the start of its backup', async () => {
  const { original, repository, saved, rebuild } = await backUpOnce();
  const atStart = saved.length;
  await original.files.upload('second', Buffer.from('second'));
  await backUp(original, repository);
  await repository.prune({ last: 1 });
  const rebuilt = await rebuild(saved[atStart]!);
  await rebuilt.deleteOrphans();
  expect(await restored(rebuilt, '2')).toEqual(await restored(repository, '2'));
});

it('takes no first part of a tree for a snapshot', async () => {
  const { original, store, repository, saved, rebuild } = await backUpOnce();
  const atStart = saved.length;
  const random = seededRandom(1);
  await original.store.write(random.bytes(40));
  for (let i = 0; i < 200; i++) await original.files.upload(`file-${i}`, Buffer.from(`${i % 3}`));
  const { tree } = (await backUp(original, repository)).taken;
  const items: TreeItem[] = [];
  for await (const item of (await TreeReader.open(nodesOf(store), tree)).items()) items.push(item);
  const first = (await repository.find('1')).tree;
  for await (const { nodes } of treeBlobs(nodesOf(store), tree)) await store.delete(nodes.map(({ hash }) => hash));
  for (let count = 1; count <= items.length; count++) {
    const part = await buildTree(items.slice(0, count), async (_, bytes) => void (await store.write(bytes)));
    const want = count === items.length ? tree : first;
    expect((await (await rebuild(saved[atStart]!)).find()).tree, items[count - 1]!.path).toEqual(want);
    await store.delete([part.digest.hash]);
  }
});

it('finds the snapshots of a server that has taken the repository over, and makes it the owner', async () => {
  const { repository, saved, rebuild } = await backUpOnce();
  const [list, former] = [saved.at(-1)!, (await repository.owner())!];
  const successor = await openOriginal();
  await successor.kv.txn({
    success: [{ kind: 'put', key: Buffer.from('retain/restored-from'), value: Buffer.from(former) }],
  });
  const { taken } = await backUp(successor, repository);
  const rebuilt = await rebuild(list);
  expect((await rebuilt.find()).tree).toEqual(taken.tree);
  expect(await rebuilt.owner()).toBe(await repository.owner());
  await expect(rebuilt.belongTo(former)).rejects.toThrow('--take-back');
});

it('lets a server take back a repository whose row lacks the former owners, as before 0.10.0', async () => {
  const { kv, repository } = await backUpOnce();
  const former = (await repository.owner())!;
  await kv.txn({ success: [{ kind: 'put', key: ownerKey, value: encodeOwner({ cluster: 'drill' }) }] });
  await expect(repository.belongTo('other', undefined, true)).rejects.toThrow('choose another repository');
  await expect(repository.belongTo(former)).rejects.toThrow('--take-back');
  await repository.belongTo(former, undefined, true);
  expect(await repository.owner()).toBe(former);
});
