// When a backup reuses the newest snapshot, and when it must not.

import { expect, it } from 'vitest';
import { backupCountKey, countBackup } from '../../src/backup/backup-count.js';
import { allBlobs, BackupSnapshot } from '../../src/backup/snapshot.js';
import type { BackupSource } from '../../src/backup/take-backup.js';
import { CairnError } from '../../src/base/errors.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { keyText, textKey } from '../../src/meta/keys.js';
import {
  backUp,
  contentsOf,
  type Original,
  openOriginal,
  openRepositoryIn,
  restored,
} from '../support/stores/backups.js';

const [alone, chunk] = [Buffer.from('alone'), Buffer.from('chunk')];

async function start() {
  const [original, repository] = [await openOriginal(), await openRepositoryIn()];
  await original.files.upload('file', chunk);
  await original.store.write(alone);
  const run = async (replaced: Partial<BackupSource> = {}) => {
    let isReused = true;
    await countBackup(original.kv, repository);
    const result = await backUp(original, repository, {
      adapt: (source) => ({
        ...source,
        list(options) {
          isReused = false;
          return source.list(options);
        },
        ...replaced,
      }),
    });
    return { isReused, ...result };
  };
  const expectRestorable = async () =>
    expect(await restored(repository)).toEqual(await contentsOf(original.plain, original.kv));
  return { original, repository, run, expectRestorable };
}

it('reuses the snapshot of an unchanged server, with the new backup counter', async () => {
  const { original, repository, run, expectRestorable } = await start();
  // Enough for several metadata pages and tree nodes.
  for (let i = 0; i < 150; i++) await original.files.upload(`file ${i}`, Buffer.from(`${i}`));
  const runs = [await run(), await run(), await run()];
  expect(runs.map(({ isReused }) => isReused)).toEqual([false, true, true]);
  expect(await repository.deleteOrphans()).toBe(0);
  await repository.prune({ last: 1 });
  await expectRestorable();
  const { rows } = await BackupSnapshot.open(repository.store, await repository.find());
  expect(keyText((await rows.get(textKey(backupCountKey)))!.value)).toBe('3');
});

it.each<[string, (original: Original) => Promise<unknown>]>([
  ['a new blob', ({ store }) => store.write(Buffer.from('new'))],
  ['a deleted blob', ({ plain }) => plain.delete([digestBlob(alone).hash])],
  ['a chunk that became standalone', ({ store }) => store.write(chunk)],
  ['a new name for the same blobs', ({ files }) => files.upload('copy', chunk)],
])('notices %s', async (_name, change) => {
  const { original, run, expectRestorable } = await start();
  await run();
  await change(original);
  expect((await run()).isReused).toBe(false);
  await expectRestorable();
});

it('notices a new key record', async () => {
  const { run } = await start();
  await run({ async *keyRecords() {} });
  expect((await run()).isReused).toBe(false);
});

it('is restorable whichever blob the repository has lost', async () => {
  const { repository, run, expectRestorable } = await start();
  await run();
  for await (const { hash } of allBlobs(repository.store)) {
    await repository.store.delete([hash]);
    await run();
    await expectRestorable();
  }
});

it('copies a blob that was listed but missing during the previous backup', async () => {
  const { original, run, expectRestorable } = await start();
  await run();
  await original.store.write(Buffer.from('new'));
  expect((await run({ readSmall: async (digests) => digests.map(() => undefined) })).losses).toEqual([]);
  await run();
  await expectRestorable();
});

it('reports a loss on every run', async () => {
  const { original, run } = await start();
  await original.plain.delete([digestBlob(chunk).hash]);
  for (let night = 0; night < 2; night++) expect((await run()).losses).toHaveLength(1);
});

it('reports a blob that was stored and damaged since the previous backup', async () => {
  const { run } = await start();
  await run();
  const { losses } = await run({
    async *damaged() {
      yield digestBlob(Buffer.from('new'));
    },
  });
  expect(losses).toHaveLength(1);
});

it('takes a full backup if the fingerprints cannot be read', async () => {
  const { run } = await start();
  await run();
  const fingerprints = () => {
    throw new CairnError('unavailable', 'the scan broke off');
  };
  expect((await run({ fingerprints })).isReused).toBe(false);
});

it('has the server scan only if its change token differs from that of the newest snapshot', async () => {
  const { original, run, expectRestorable } = await start();
  const fingerprints = () => expect.unreachable();
  await run({ changeToken: async () => 'first' });
  expect((await run({ changeToken: async () => 'first', fingerprints })).isReused).toBe(true);
  expect((await run({ changeToken: async () => 'restarted' })).isReused).toBe(true);
  expect((await run({ changeToken: async () => 'restarted', fingerprints })).isReused).toBe(true);
  await original.store.write(Buffer.from('new'));
  await run({ changeToken: async () => 'changed' });
  await expectRestorable();
});
