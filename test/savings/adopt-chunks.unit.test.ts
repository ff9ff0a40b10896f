import { expect, it, vi } from 'vitest';
import { CairnError } from '../../src/base/errors.js';
import { putClaim } from '../../src/savings/claim-rows.js';
import { named, readBlob, writeChunks } from '../support/content/converted-blobs.js';
import { listClaims, noEdits } from '../support/servers/saving-server.js';
import { blobOfParts, runServer } from './running-server.js';

const { digest, bytes, parts } = blobOfParts(0, 1, 2);

/** A replica that has the chunks of the blob, which another replica claims. */
async function runReplica() {
  const server = await runServer({
    adaptBackend: (backend) => ({ ...backend, writerStatus: (writer) => (writer === 'other' ? 'replica' : 'own') }),
  });
  const release = server.holds.begin(true);
  const manifest = await writeChunks(server.store, parts.map(named));
  await server.kv.txn({ success: [putClaim({ blob: digest.hash, manifest, writer: 'other' })] });
  release();
  const claims = await listClaims(server.kv);
  const releaseOther = async () => {
    await server.kv.txn({ success: [{ kind: 'delete', range: { start: claims[0]!.row.key } }] });
    await server.collector.collectAll();
  };
  return { ...server, manifest, claims, releaseOther };
}

it('keeps the chunks of a copied record after its source has released them', async () => {
  const { store, savings, manifest, releaseOther, formOf } = await runReplica();
  await savings.storeChunkedReplica(digest, manifest, {});
  await releaseOther();
  expect(formOf({ digest, bytes })).toBe('chunked');
  expect(await readBlob(store, digest.hash)).toEqual(bytes);
});

it('claims nothing if the chunks are collected just before', async () => {
  const { local, savings, manifest, claims, releaseOther, writers } = await runReplica();
  await releaseOther();
  vi.spyOn(savings.claims, 'of').mockResolvedValueOnce(claims);
  await expect(savings.storeChunkedReplica(digest, manifest, {})).rejects.toMatchObject({ code: 'conflict' });
  expect([await writers(), local.has(digest.hash)]).toEqual([[], false]);
});

it('releases its claim if a chunk is missing', async () => {
  const { local, savings, manifest, writers, pass } = await runReplica();
  await local.delete([named(parts[1]!).digest.hash]);
  await expect(savings.storeChunkedReplica(digest, manifest, {})).rejects.toMatchObject({ code: 'corrupt' });
  await pass(1);
  expect([await writers(), local.has(digest.hash)]).toEqual([['other'], false]);
});

it('keeps a record marked once a whole check has found that its chunks form another blob', async () => {
  const { savings, manifest, isPresent } = await runReplica();
  const other = blobOfParts(2, 1, 0);
  const check = (whole: boolean) => savings.tracker.checkBlobs(async () => {}, whole).then(() => isPresent(other));
  await savings.storeChunkedReplica(other.digest, manifest, {});
  expect([await check(false), await check(true), await check(false)]).toEqual([true, false, false]);
  await expect(savings.storeChunkedReplica(other.digest, manifest, {})).rejects.toMatchObject({ code: 'corrupt' });
  expect(await isPresent(other)).toBe(false);
});

it.each(['check', 'copy'])('keeps that mark in a %s after a lost chunk has come back', async (step) => {
  const { local, savings, manifest, isPresent } = await runReplica();
  const other = blobOfParts(2, 1, 0);
  const check = (whole?: true) => savings.tracker.checkBlobs(async () => {}, whole);
  await savings.storeChunkedReplica(other.digest, manifest, {});
  await check(true);
  await local.delete([named(parts[1]!).digest.hash]);
  await check();
  await local.write(parts[1]!, { collectable: 'chunk' });
  if (step === 'check') await check();
  else await expect(savings.storeChunkedReplica(other.digest, manifest, {})).rejects.toMatchObject({ code: 'corrupt' });
  expect(await isPresent(other)).toBe(false);
});

it('stores a restored blob whole if it cannot reach all replicas', async () => {
  const replicas = { required: 3, others: [], ...noEdits, holdersOf: () => [], drop: async () => {} };
  const { store, savings, holds } = await runServer({
    adaptBackend: (backend) => ({ ...backend, replicas: () => replicas }),
  });
  const release = holds.begin(true);
  const manifest = await writeChunks(store, parts.map(named));
  vi.spyOn(store, 'write').mockRejectedValueOnce(new CairnError('replication_failed', 'one replica has failed'));
  await savings.storeChunked(digest, manifest, {});
  release();
  expect(await readBlob(store, digest.hash)).toEqual(bytes);
});
