// `cairn gc --erase` succeeds only if nothing of a deleted blob is left, and `cairn gc` reports only space that it has freed.

import { expect, it } from 'vitest';
import { CairnError } from '../../src/base/errors.js';
import { collectAndSave } from '../../src/collect/collect-and-save.js';
import { ownSteps } from '../../src/collect/own-steps.js';
import type { OtherNodeSteps } from '../../src/collect/steps.js';
import type { SavingsBackend } from '../../src/savings/savings-backend.js';
import { referrerOf } from '../../src/store/gc/retaining-store.js';
import { damage } from '../fault/damage.js';
import { emptyDisk } from '../fault/machine.js';
import { blobOfParts, type RunningServer, runServer } from '../savings/running-server.js';
import { seededRandom } from '../support/simulation/random.js';
import { collectDeps } from './collect-deps.js';

function erase(server: RunningServer, others?: OtherNodeSteps[]) {
  return collectAndSave(collectDeps(server, others), { erase: true }).catch((error: unknown) => error);
}

const refusal = (cause: string) => ({ code: 'failed_precondition', message: expect.stringContaining(cause) });

it('compacts a segment however little of it is dead', async () => {
  const server = await runServer();
  const { store, local } = server;
  const kept = await store.write(Buffer.from('kept'));
  const { digest } = await store.write(Buffer.alloc(2000, 'secret'));
  await store.delete([digest.hash]);
  await local.encodings.reclaim(true);
  const deadBytes = local.deadBytes();
  expect(await erase(server)).toMatchObject({ erased: true });
  expect(local.deadBytes()).toBeLessThanOrEqual(deadBytes - digest.size);
  expect(await store.list({ limit: 10 })).toEqual([kept.digest]);
});

it('fails while a damaged blob keeps its segment', async () => {
  const disk = emptyDisk(1);
  const server = await runServer({ disk });
  const bytes = seededRandom(2).bytes(2000);
  const { digest } = await server.store.write(bytes);
  damage(disk, bytes);
  expect(await erase(server)).toMatchObject(refusal('cairn scrub'));
  await server.store.delete([digest.hash]);
  expect(await erase(server)).toMatchObject({ erased: true });
});

it('fails while an unreferenced blob is held', async () => {
  const server = await runServer();
  const { digest } = await server.store.write(Buffer.from('secret'), { collectable: true });
  const release = server.store.hold(referrerOf([digest.hash]));
  expect(await erase(server)).toMatchObject(refusal('still holds'));
  release();
  expect(await erase(server)).toMatchObject({ erased: true, blobs: 1 });
});

it('fails while a request holds the staged bytes of an ended upload', async () => {
  const server = await runServer();
  const self = ownSteps({ ...server, sweepUploads: async () => 1 });
  await expect(collectAndSave({ ...collectDeps(server), self }, { erase: true })).rejects.toMatchObject(
    refusal('staged bytes'),
  );
});

it.each(['a file', 'chunks'])('fails while a deleted blob is read from %s', async (form) => {
  const server = await runServer();
  const chunked = blobOfParts(0, 1, 2, 3, 4, 5, 6, 7, 8, 9);
  if (form === 'chunks') await server.share(chunked);
  const { digest } = form === 'chunks' ? chunked : await server.store.write(seededRandom(1).bytes(3 * 2 ** 20));
  const handle = await server.store.open(digest.hash);
  await server.store.delete([digest.hash]);
  expect(await erase(server)).toMatchObject(refusal('being read'));
  await handle!.close();
  expect(await erase(server)).toMatchObject({ erased: true });
  expect(await server.store.list({ limit: 10 })).toEqual([]);
});

interface Adapted extends Partial<SavingsBackend> {
  readonly others?: OtherNodeSteps[];
}

const withNode = (node: Partial<OtherNodeSteps>): Adapted => ({
  others: [{ nodeId: 'b', isOnline: true, ...node } as OtherNodeSteps],
});
const failing = (code: CairnError['code']) =>
  withNode({ runStep: () => Promise.reject(new CairnError(code, 'no good')) });

it.each<{ name: string; adapted: Adapted; want: string }>([
  { name: 'this replica is stale', adapted: { mayHaveMissedDeletes: () => true }, want: 'stale' },
  { name: 'a node is offline', adapted: withNode({ isOnline: false }), want: 'b is offline' },
  { name: 'a node does not respond', adapted: failing('unavailable'), want: 'b: no good' },
  {
    name: 'a node cannot check its claims',
    adapted: withNode({
      async runStep(step) {
        if (step === 'check-claims') throw new CairnError('unavailable', 'no check');
        return { logicalBytes: 0, storedBytes: 0, keptPathBytes: 0, obstacle: undefined };
      },
    }),
    want: 'b: no check',
  },
  { name: 'a node fails', adapted: failing('internal'), want: 'b: no good' },
])('fails if $name', async ({ adapted, want }) => {
  const server = await runServer({ adaptBackend: (backend) => ({ ...backend, ...adapted }) });
  expect(await erase(server, adapted.others)).toMatchObject(refusal(want));
});

/** A node whose blobs take 1,000 bytes before the collection. */
const endingWith = (storedBytes: number) =>
  withNode({
    runStep: async (step) => ({
      logicalBytes: 0,
      storedBytes: step === 'check-claims' ? 1000 : storedBytes,
      keptPathBytes: 0,
      obstacle: undefined,
    }),
  });

it.each<{ name: string; adapted: Adapted; want: number | undefined }>([
  { name: 'one server', adapted: {}, want: 5000 },
  { name: 'a cluster', adapted: endingWith(300), want: 5700 },
  { name: 'a cluster that has grown', adapted: endingWith(9000), want: undefined },
  { name: 'a cluster without a node', adapted: withNode({ isOnline: false }), want: undefined },
  { name: 'a bucket', adapted: { freesSpaceLater: true } as const, want: undefined },
])('reports the freed space of $name as $want', async ({ adapted, want }) => {
  const server = await runServer();
  await server.store.write(seededRandom(1).bytes(5000), { collectable: true });
  const deps = { ...collectDeps(server, adapted.others), backend: { ...server.backend, ...adapted } };
  expect((await collectAndSave(deps, { saveSpace: true })).space?.freedBytes).toBe(want);
});

it('counts no shared chunk as freed while another blob has it', async () => {
  const server = await runServer();
  const { store, local, share } = server;
  const [kept, deleted] = [blobOfParts(0, 1, 2, 3, 4, 5, 6, 7, 8), blobOfParts(0, 1, 2, 3, 4, 5, 6, 7, 9)];
  for (const blob of [kept, deleted]) await share(blob);
  const gc = () => collectAndSave(collectDeps(server), { saveSpace: true });
  await gc();
  await store.delete([deleted.digest.hash]);
  const before = local.encodings.space.storedBytes;
  const { space } = await gc();
  expect(space?.freedBytes).toBe(before - local.encodings.space.storedBytes);
  expect(space?.freedBytes).toBeGreaterThan(0);
  expect(space?.freedBytes).toBeLessThan(deleted.digest.size / 2);
});
