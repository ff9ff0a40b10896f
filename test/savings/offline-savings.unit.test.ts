// Backups and restores of compressed and chunked blobs.

import { expect, it, onTestFinished, vi } from 'vitest';
import { restoreAll } from '../../src/backup/restore-all.js';
import { allBlobs, BackupSnapshot } from '../../src/backup/snapshot.js';
import type { BackupSource } from '../../src/backup/take-backup.js';
import { hashHex } from '../../src/base/digest.js';
import { CairnError } from '../../src/base/errors.js';
import type { NamedBlob } from '../../src/base/store/blob-store.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { OfflineSavings } from '../../src/savings/offline-savings.js';
import { localSavings } from '../../src/server/backend/local-backend.js';
import { dataKinds } from '../../src/server/data-kinds.js';
import type { LocalStore } from '../../src/store/cas/local-store.js';
import { localForms } from '../../src/store/copy/local-forms.js';
import type { StoredForms } from '../../src/store/copy/stored-forms.js';
import { type Disk, emptyDisk } from '../fault/machine.js';
import { compressibleBytes, named, openStoreOn, readBlob } from '../support/content/converted-blobs.js';
import { openMemoryKv } from '../support/servers/retained.js';
import { listClaims, spliced } from '../support/servers/saving-server.js';
import { seededRandom } from '../support/simulation/random.js';
import { backUp, openRepositoryIn } from '../support/stores/backups.js';
import { runServer } from './running-server.js';

/** Each chunk has a file. */
const parts = Array.from({ length: 4 }, (_, seed) => compressibleBytes(seededRandom(seed), 70_000));
const [first, second] = [spliced(parts.slice(0, 3)), spliced(parts.slice(1))];
const small = named(compressibleBytes(seededRandom(9), 20_000));
const all = [first, second, small];
const sharedChunk = named(parts[1]!);
const keepLast = { last: 1, daily: 0, weekly: 0, monthly: 0 };

async function openOffline() {
  const disk = emptyDisk(2);
  const [store, kv] = [await openStoreOn(disk), await openMemoryKv()];
  onTestFinished(() => store.close());
  const savings = new OfflineSavings({ store, kv, backend: localSavings(store) });
  return { disk, store, kv, savings, forms: localForms(store, store.encodings) };
}

const storedBytes = (store: LocalStore) => store.encodings.space.storedBytes;

function damage({ fs }: Disk, { digest }: NamedBlob): void {
  const path = fs.paths().find((each) => each.includes(hashHex(digest.hash).slice(4)))!;
  fs.damage(path, (bytes) => bytes.fill(0, 100, 110));
}

function withManifestOfFirst(forms: StoredForms): StoredForms {
  const describe: StoredForms['describe'] = (digests) =>
    forms.describe(digests.map((digest) => (digest.size === first.digest.size ? first.digest : digest)));
  return { ...forms, describe };
}

async function start() {
  const server = await runServer({ settings: { coldAfterSeconds: 1e6 } });
  const offline = await openOffline();
  const repository = await openRepositoryIn({
    ...offline,
    listDamaged: (options) => offline.store.listDamaged(options),
    compact: async () => {},
    close: async () => {},
  });
  const forms = localForms(server.local, server.local.encodings);
  const damaged = () => allBlobs({ list: (options) => server.local.listDamaged(options) });
  return {
    ...offline,
    server,
    repository,
    serverForms: forms,
    async convert(...blobs: (typeof first)[]) {
      await server.store.write(small.bytes);
      await server.share(...blobs);
      await server.savings.runStep('compress', {});
    },
    backUp: (special: Partial<BackupSource> = {}) =>
      backUp(server, repository, { adapt: (source) => ({ ...source, forms, damaged, ...special }) }),
    /** Restores into an empty store, and expects these blobs there. */
    async restore(blobs: readonly NamedBlob[], at?: string) {
      const target = await openOffline();
      const losses = await restoreAll({
        snapshot: await BackupSnapshot.open(repository.store, await repository.find(at)),
        kinds: dataKinds,
        from: repository.source,
        to: { store: target.savings.target, kv: target.kv, keyRecords: { write: async () => {} }, isRunning: false },
        signal: new AbortController().signal,
        progress: { expect() {}, advance() {} },
      });
      for (const { digest, bytes } of blobs) expect(await readBlob(target.store, digest.hash)).toEqual(bytes);
      return { ...target, losses };
    },
  };
}

it.each(['before', 'after'])('keeps the form of blobs that were converted %s their first backup', async (when) => {
  const { server, store, convert, backUp, restore } = await start();
  for (const { bytes } of all) await server.store.write(bytes);
  if (when === 'after') await backUp();
  await convert(first, second);
  expect(await backUp()).toMatchObject({ losses: [] });
  expect(storedBytes(store)).toBeLessThan(1.05 * storedBytes(server.local));
  const restored = await restore(all, '1');
  expect(await restored.store.usage()).toEqual(await server.local.usage());
  const { writer } = restored.store.encodings;
  expect(await listClaims(restored.kv)).toMatchObject([{ writer }, { writer }]);
});

it.each(['kept', 'lost'])('prunes only the chunks that no snapshot needs, with its claims %s', async (claims) => {
  const { server, store, kv, repository, convert, backUp, restore } = await start();
  await convert(first, second);
  await backUp();
  await server.store.delete([first.digest.hash]);
  await backUp();
  for (const { row } of claims === 'lost' ? await listClaims(kv) : []) {
    await kv.txn({ success: [{ kind: 'delete', range: { start: row.key } }] });
  }
  expect(await repository.prune(keepLast)).toBe(1);
  expect(parts.map((part) => store.has(digestBlob(part).hash))).toEqual([false, true, true, true]);
  await restore([second]);
  await backUp();
  expect((await listClaims(kv)).map(({ blob }) => hashHex(blob))).toEqual([hashHex(second.digest.hash)]);
});

it('deletes nothing while the manifest of a needed blob is lost', async () => {
  const { store, repository, convert, backUp } = await start();
  await convert(first);
  await backUp();
  await store.delete([(await store.encodings.manifestOf(first.digest.hash))!.root]);
  expect(await repository.deleteOrphans()).toBe(0);
});

it.each(['damaged', 'missing'])('reports a %s chunk in a restore, and the next backup repairs it', async (state) => {
  const { disk, store, convert, backUp, restore } = await start();
  await convert(first, second);
  await backUp();
  if (state === 'damaged') damage(disk, sharedChunk);
  else await store.delete([sharedChunk.digest.hash]);
  const partial = await restore([small]);
  expect(partial.losses).toMatchObject([{ code: 'corrupt' }]);
  expect(partial.store.encodings.chunkedCount).toBe(0);
  expect(await backUp()).toMatchObject({ losses: [] });
  expect(store.damagedCount).toBe(0);
  await restore(all, '1');
});

it('notices a missing chunk although the server has not changed', async () => {
  const { store, convert, backUp, restore } = await start();
  await convert(first);
  await backUp();
  await store.delete([sharedChunk.digest.hash]);
  await backUp();
  await restore([first]);
});

it.each([
  { name: 'a chunk that a new blob shares', victim: sharedChunk },
  { name: 'a blob that it compresses', victim: named(parts[0]!.subarray(1)) },
])('replaces $name, if only that reveals its damage', async ({ victim }) => {
  const { disk, server, store, repository, convert, backUp, restore } = await start();
  await convert(first);
  await server.store.write(parts[0]!.subarray(1));
  await backUp();
  await convert(second);
  damage(disk, victim);
  repository.verifySome = async () => [];
  expect(await backUp()).toMatchObject({ losses: [] });
  expect(store.encodings.chunkedCount).toBe(2);
  await restore([...all, victim]);
});

it('reports a blob whose chunk is damaged on the server, and keeps the earlier copy of another', async () => {
  const { server, repository, convert, backUp, restore } = await start();
  await server.store.write(first.bytes);
  await backUp();
  await convert(first, second);
  damage(server.disk, sharedChunk);
  expect((await backUp()).losses.join()).toContain(hashHex(second.digest.hash));
  await repository.prune(keepLast);
  await restore([first, small]);
});

it('finds a record whose chunks form another blob with a whole check, and then replaces it', async () => {
  const { repository, serverForms, convert, backUp, restore } = await start();
  await convert(first, second);
  await backUp({ forms: withManifestOfFirst(serverForms) });
  const [{ signal }, progress] = [new AbortController(), { expect() {}, advance() {} }];
  expect((await repository.check(signal, progress, true)).damaged).toEqual([second.digest]);
  await backUp({ forms: withManifestOfFirst(serverForms) });
  await restore(all);
});

it('restores no record that a whole check has marked', async () => {
  const { repository, serverForms, convert, backUp, restore } = await start();
  await convert(first, second);
  await backUp({ forms: withManifestOfFirst(serverForms) });
  await repository.check(new AbortController().signal, { expect() {}, advance() {} }, true);
  const { store, losses } = await restore([first, small]);
  expect(store.has(second.digest.hash)).toBe(false);
  expect(losses).toMatchObject([{ code: 'corrupt' }]);
});

it('gives up no plain copy for chunks that form another blob', async () => {
  const { server, kv, serverForms, convert, backUp, restore } = await start();
  await server.store.write(second.bytes);
  await backUp();
  await convert(first, second);
  await backUp({ forms: withManifestOfFirst(serverForms) });
  expect(await listClaims(kv)).toHaveLength(1);
  await restore(all);
});

it('resumes after an interruption between the chunks and their record', async () => {
  const { store, convert, backUp, restore } = await start();
  await convert(first, second);
  const failing = vi
    .spyOn(store.encodings, 'storeChunked')
    .mockRejectedValue(new CairnError('canceled', 'interrupted'));
  await expect(backUp()).rejects.toMatchObject({ code: 'canceled' });
  failing.mockRestore();
  expect(await backUp()).toMatchObject({ copiedBytes: 0, losses: [] });
  await restore(all);
});

it.each(['chunk', 'manifest', 'plain blob'] as const)('continues after a disk error in an old %s', async (what) => {
  const { server, store, repository, convert, backUp, restore } = await start();
  const plain = named(parts[0]!.subarray(1));
  await convert(first);
  await server.store.write(plain.bytes);
  await backUp();
  await convert(second);
  const [victim, damaged] = (
    {
      chunk: [sharedChunk.digest.hash, []],
      manifest: [(await store.encodings.manifestOf(first.digest.hash))!.root, [first.digest]],
      'plain blob': [plain.digest.hash, [plain.digest]],
    } as const
  )[what];
  const failing =
    (open: LocalStore['open']): LocalStore['open'] =>
    async (hash) => {
      const handle = await open(hash);
      if (hashHex(hash) === hashHex(victim))
        handle!.read = () => Promise.reject(new CairnError('storage', 'I/O error'));
      return handle;
    };
  store.open = failing(store.open.bind(store));
  store.encodings.openStored = failing(store.encodings.openStored.bind(store.encodings));
  repository.verifySome = async () => [];
  expect(await backUp()).toMatchObject({ losses: [], damaged });
  await restore([second, small]);
});
