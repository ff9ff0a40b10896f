// Claims follow the records of chunked blobs, and those blobs follow the state of their chunks.

import { describe, expect, it, vi } from 'vitest';
import { currentRevision } from '../../src/meta/current-revision.js';
import { prefixRange, textKey } from '../../src/meta/keys.js';
import { claimsPrefix, putClaim } from '../../src/savings/claim-rows.js';
import type { SavingsBackend } from '../../src/savings/savings-backend.js';
import type { ConfirmChunks } from '../../src/store/cas/missing-files.js';
import { damage } from '../fault/damage.js';
import { readBlob } from '../support/content/converted-blobs.js';
import { streamOf } from '../support/servers/file-service.js';
import { listClaims, noEdits } from '../support/servers/saving-server.js';
import { blobOfParts, type RunningServer, runServer } from './running-server.js';

const [first, second, unrelated] = [blobOfParts(0, 1), blobOfParts(1, 2), blobOfParts(3, 4)];
const common = blobOfParts(1);
const { hash } = first.digest;

const loseClaims = ({ kv }: RunningServer) =>
  kv.txn({ success: [{ kind: 'delete', range: prefixRange(textKey(claimsPrefix)) }] });

it('keeps a chunk until its last blob is deleted, and has no readers', async () => {
  const { store, share, pass, isPresent, writers } = await runServer();
  await share(first, second);
  await expect(store.delete([common.digest.hash])).rejects.toMatchObject({ code: 'failed_precondition' });
  await store.delete([hash]);
  await pass(10);
  expect([await isPresent(blobOfParts(0)), await isPresent(common)]).toEqual([false, true]);
  const handle = (await store.open(second.digest.hash))!;
  await store.delete([second.digest.hash]);
  await pass(10);
  expect(await handle.read({ start: 0, end: second.digest.size })).toEqual(second.bytes);
  await handle.close();
  await pass(10);
  expect([await writers(), await store.usage()]).toEqual([[], { blobs: 0, bytes: 0 }]);
});

it('frees the chunks of a blob that was expanded', async () => {
  const { store, local, share, pass } = await runServer();
  await share(first);
  await local.paths.keep(hash);
  await pass(10);
  expect(await store.usage()).toEqual({ blobs: 1, bytes: first.digest.size });
});

it.each(['gc', 'time'])(
  'marks every blob that has a damaged chunk, and unmarks them by %s once it is back',
  async (by) => {
    const { store, disk, savings, share, pass, isPresent, formOf } = await runServer();
    const blobs = [first, second, unrelated];
    await share(...blobs);
    await pass(5);
    damage(disk, common.bytes);
    await expect(readBlob(store, hash)).rejects.toMatchObject({ code: 'corrupt' });
    await pass(5);
    expect(await Promise.all(blobs.map(isPresent))).toEqual([false, false, true]);
    await share(first);
    await (by === 'gc' ? savings.runStep('compress', {}) : pass(20));
    expect(await Promise.all(blobs.map(isPresent))).toEqual([true, true, true]);
    expect([formOf(second), await readBlob(store, second.digest.hash)]).toEqual(['chunked', second.bytes]);
  },
);

it.each([
  { name: 'a store', cache: undefined, claimsLeft: 1 },
  { name: 'a cache', cache: {}, claimsLeft: 0 },
])('leaves $claimsLeft claims in $name that has lost the manifest of a blob', async ({ cache, claimsLeft }) => {
  const { local, kv, savings, share, pass, isPresent, writers } = await runServer({ settings: { cache } });
  await share(first);
  const [claim] = await listClaims(kv);
  await local.delete([claim!.manifest.root]);
  await savings.runStep('check-claims', {});
  await pass(10);
  expect([await isPresent(first), (await writers()).length]).toEqual([false, claimsLeft]);
});

it('does not check all blobs once more for each blob that it marks', async () => {
  const { store, disk, local, share, pass } = await runServer();
  await share(...[0, 2, 3, 4, 5, 6, 7, 8, 9].map((part) => blobOfParts(part, 1)));
  await pass(5);
  const listStored = vi.spyOn(local.encodings, 'listStored');
  damage(disk, common.bytes);
  await expect(readBlob(store, common.digest.hash)).rejects.toMatchObject({ code: 'corrupt' });
  await pass(30);
  expect(local.damagedCount).toBe(10);
  expect(listStored.mock.calls.filter(([{ chunkedOnly }]) => chunkedOnly).length).toBeLessThanOrEqual(3);
});

it('claims the chunks again after a start with metadata that lacks the claims', async () => {
  const before = await runServer();
  await before.share(first);
  await before.close();
  const { store, collector, pass, writers, local } = await runServer({ disk: before.disk });
  await pass(5);
  expect(await writers()).toEqual([local.encodings.writer]);
  await collector.collectAll();
  expect(await readBlob(store, hash)).toEqual(first.bytes);
});

it('has the rollback guard record each claim, so that metadata without it is distrusted', async () => {
  const { kv, storage, share, pass } = await runServer();
  await share(first);
  await pass(5);
  expect((await storage.read())?.revision).toBe(await currentRevision(kv));
});

describe('in a cluster', () => {
  async function runNode() {
    const dropped: unknown[] = [];
    let confirm: ConfirmChunks | undefined;
    const adaptBackend = (backend: SavingsBackend): SavingsBackend => ({
      ...backend,
      confirmClaimsWith(given) {
        confirm = given;
      },
      writerStatus: (writer) =>
        writer === 'departed' || writer === 'replica' || writer === 'offline' ? writer : 'own',
      replicas: () => ({
        required: 1,
        others: [],
        ...noEdits,
        holdersOf: () => ['a'],
        drop: async (it) => void dropped.push(it),
      }),
    });
    const server = await runServer({ adaptBackend });
    if (confirm !== undefined) server.local.confirmChunksWith(confirm);
    await server.share(first);
    const [claim] = await listClaims(server.kv);
    const claimAs = (writer: string) => server.kv.txn({ success: [putClaim({ ...claim!, writer })] });
    return { ...server, dropped, claimAs, check: () => server.savings.runStep('check-claims', {}) };
  }

  it('removes the claim of a departed store once a current store has the same claim', async () => {
    const { claimAs, check, writers, local } = await runNode();
    await claimAs('departed');
    await check();
    expect(await writers()).toEqual([local.encodings.writer]);
  });

  it('otherwise keeps it until the blob is gone, and never removes the claim of another replica', async () => {
    const { store, local, claimAs, check, writers, pass } = await runNode();
    await local.paths.keep(hash);
    await pass(1);
    await claimAs('departed');
    await check();
    expect(await writers()).toEqual(['departed']);
    await store.delete([hash]);
    await check();
    expect(await writers()).toEqual([]);
    await claimAs('replica');
    await check();
    expect(await writers()).toEqual(['replica']);
  });

  it.each([
    { name: 'releases', isDeleted: true, want: [] },
    { name: 'keeps', isDeleted: false, want: ['offline'] },
  ])('$name the claim of an offline replica if the blob is deleted: $isDeleted', async ({ isDeleted, want }) => {
    const { store, local, claimAs, check, writers } = await runNode();
    await claimAs('offline');
    await (isDeleted ? store.delete([hash]) : local.paths.keep(hash));
    await check();
    expect(await writers()).toEqual(want);
  });

  it('releases the claim of a replica that counts as offline only after the delete', async () => {
    const { store, claimAs, pass, writers } = await runNode();
    await claimAs('replica');
    await store.delete([hash]);
    await pass(10);
    await claimAs('offline');
    await pass(10);
    expect(await writers()).toEqual(['replica']);
  });

  describe.each([
    { name: 'bytes', source: () => first.bytes },
    { name: 'a stream', source: () => streamOf(first.parts) },
  ])('an upload of $name that finds a record without a claim', ({ source }) => {
    it.each([
      { name: 'claims the chunks again', lost: [], want: ['chunked', 1] },
      { name: 'replaces the record if a chunk is gone', lost: [common.digest.hash], want: ['plain', 0] },
    ])('$name', async ({ lost, want }) => {
      const node = await runNode();
      await node.pass(10);
      await loseClaims(node);
      await node.local.delete(lost);
      await node.local.write(source(), { expect: first.digest });
      expect([node.formOf(first), (await node.writers()).length]).toEqual(want);
      expect(await readBlob(node.store, hash)).toEqual(first.bytes);
    });
  });

  it('keeps the upload that has replaced a damaged record when it drops that record', async () => {
    const { local, check, isPresent } = await runNode();
    await local.delete([common.digest.hash]);
    await check();
    await local.write(first.bytes);
    expect([await local.deleteDamaged([hash]), await isPresent(first)]).toEqual([[false], true]);
  });

  it('drops a replica that lacks a chunk only if nothing claims the chunks', async () => {
    const node = await runNode();
    await node.local.delete([common.digest.hash]);
    await node.check();
    expect([await node.isPresent(first), node.dropped]).toEqual([false, []]);
    await loseClaims(node);
    await node.check();
    expect(node.dropped).toContainEqual(hash);
  });
});
