import { expect, it } from 'vitest';
import { restoreAll } from '../../src/backup/restore-all.js';
import { restoreItem } from '../../src/backup/restore-item.js';
import { BackupSnapshot } from '../../src/backup/snapshot.js';
import { hashHex } from '../../src/base/digest.js';
import { nodesOf } from '../../src/format/tree/node-source.js';
import { decodeNode } from '../../src/format/tree/tree-node.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { dataKinds } from '../../src/server/data-kinds.js';
import { openMemoryKv } from '../support/servers/retained.js';
import { seededRandom } from '../support/simulation/random.js';
import { backUp, contentsOf, openOriginal, openRepositoryIn, restored } from '../support/stores/backups.js';
import { MemoryStore } from '../support/stores/memory-store.js';

it.each([0, 100])('restores no other blob in place of a lost node, with %i standalone blobs', async (count) => {
  const [original, repository, random] = [await openOriginal(), await openRepositoryIn(), seededRandom(1)];
  const contents = Array.from({ length: 100 }, () => random.bytes(40));
  for (const [at, bytes] of contents.entries()) await original.files.upload(`file-${at}`, bytes);
  for (let i = 0; i < count; i++) await original.store.write(random.bytes(40));
  const { taken } = await backUp(original, repository);
  const want = await restored(repository);
  const read = nodesOf(repository.store);
  const root = decodeNode((await read(taken.tree))!);
  expect(root.kind).toBe('branch');

  for (const { node } of root.kind === 'branch' ? root.parts : []) {
    const bytes = (await read(node.hash))!;
    await repository.store.delete([node.hash]);
    const messages: string[] = [];
    const snapshot = await BackupSnapshot.open(repository.store, taken, ({ message }) => messages.push(message));
    const into = async () => ({
      snapshot,
      kinds: dataKinds,
      from: repository.source,
      to: {
        store: new MemoryStore(),
        kv: await openMemoryKv(),
        keyRecords: { write: async () => {} },
        isRunning: false,
      },
      progress: { expect: () => {}, advance: () => {} },
      signal: new AbortController().signal,
    });
    const all = await into();
    // No restored file lacks its content.
    expect(await restoreAll(all)).toEqual([]);
    expect(messages.join()).toContain(hashHex(node.hash));
    const { blobs } = await contentsOf(all.to.store, all.to.kv);
    expect(blobs.filter((blob) => !want.blobs.includes(blob))).toEqual([]);

    const single = await into();
    const hashes = contents.map((content) => digestBlob(content).hash);
    expect(await restoreItem({ isReachable: async () => true, ...single }, { blobs: hashes })).toBe(true);
    const items = await contentsOf(single.to.store, single.to.kv);
    expect(items.blobs).toEqual(hashes.map((hash) => `${hashHex(hash)} part`).sort());
    await repository.store.write(bytes);
  }
});
