// Which blobs the background passes and `cairn gc` convert, and when.

import { expect, it, vi } from 'vitest';
import { concatBytes } from '../../src/base/bytes.js';
import { CairnError } from '../../src/base/errors.js';
import { collectAndSave } from '../../src/collect/collect-and-save.js';
import type { OtherNodeSteps } from '../../src/collect/steps.js';
import type { OtherNode, SavingsBackend } from '../../src/savings/savings-backend.js';
import { collectDeps } from '../collect/collect-deps.js';
import { compressibleBytes, named, readBlob } from '../support/content/converted-blobs.js';
import { noEdits, type SavingServerOptions, savingsSettings } from '../support/servers/saving-server.js';
import { seededRandom } from '../support/simulation/random.js';
import { type RunningServer, runServer } from './running-server.js';

const { coldAfterSeconds } = savingsSettings;
const random = seededRandom(1);
const [small, other] = [named(compressibleBytes(random, 5000)), named(compressibleBytes(random, 5000))];
const large = named(compressibleBytes(random, 2 ** 20));

type FakeNode = OtherNode & OtherNodeSteps;
const idleNode = { nodeId: 'b', isOnline: true, runStep: async () => ({ obstacles: [] }) } as unknown as FakeNode;

const withReplicas = (backend: SavingsBackend, required: number | undefined, others: OtherNode[]): SavingsBackend => ({
  ...backend,
  replicas: () => ({ required, others, ...noEdits, holdersOf: () => ['a'], drop: async () => {} }),
});

async function serverWithBlobs(options?: Partial<SavingServerOptions>) {
  const server = await runServer(options);
  for (const { bytes } of [small, large]) await server.store.write(bytes);
  return { ...server, forms: () => [small, large].map(server.formOf) };
}

async function gc(server: RunningServer, forgetPaths = false) {
  const deps = collectDeps(server, server.backend.replicas()?.others as FakeNode[] | undefined);
  return (await collectAndSave(deps, { saveSpace: true, forgetPaths })).space!;
}

it('converts cold blobs, and leaves those that are being read', async () => {
  const { store, pass, forms, formOf, failures } = await serverWithBlobs();
  await store.write(other.bytes);
  await pass(coldAfterSeconds - 5);
  expect(forms()).toEqual(['plain', 'plain']);
  for (let reads = 0; reads < 2; reads++) {
    await readBlob(store, other.digest.hash);
    await pass(coldAfterSeconds / 2);
  }
  expect([...forms(), formOf(other)]).toEqual(['compressed', 'chunked', 'plain']);
  await pass(coldAfterSeconds);
  expect(formOf(other)).toBe('compressed');
  expect(await readBlob(store, large.digest.hash)).toEqual(large.bytes);
  expect(failures).toEqual([]);
});

it('stops listing a store that has not changed', async () => {
  const { local, store, pass, formOf } = await serverWithBlobs();
  await store.write(random.bytes(5000));
  await pass(2 * coldAfterSeconds);
  const listStored = vi.spyOn(local.encodings, 'listStored');
  await pass(2 * coldAfterSeconds);
  expect(listStored).not.toHaveBeenCalled();
  await store.write(other.bytes);
  await pass(2 * coldAfterSeconds);
  expect(formOf(other)).toBe('compressed');
});

it('converts sooner while space is short', async () => {
  const { pass, forms } = await serverWithBlobs({ space: async () => ({ isShort: true, workingBytes: 2 ** 30 }) });
  await pass(coldAfterSeconds / 2);
  expect(forms()).toEqual(['compressed', 'chunked']);
});

it.each<{ name: string; options: Partial<SavingServerOptions>; want: string[]; isObstacle?: true }>([
  { name: 'compression is off', options: { settings: { compressionAtRest: false } }, want: ['plain', 'chunked'] },
  { name: 'sharing is off', options: { settings: { chunkSharing: false } }, want: ['compressed', 'compressed'] },
  {
    name: 'a server is older',
    options: { obstacle: async () => 'upgrade b' },
    want: ['plain', 'plain'],
    isObstacle: true,
  },
  {
    name: 'the metadata is distrusted',
    options: { trust: { state: 'metadata-distrusted' as const } },
    want: ['compressed', 'compressed'],
    isObstacle: true,
  },
  {
    name: 'a replica is missing',
    options: {
      adaptBackend: (backend) => withReplicas(backend, undefined, []),
    },
    want: ['compressed', 'compressed'],
    isObstacle: true,
  },
  {
    name: 'other nodes would have its chunks in memory only',
    options: {
      settings: { durability: 'memory' },
      adaptBackend: (backend) => withReplicas(backend, 1, [idleNode]),
    },
    want: ['compressed', 'compressed'],
    isObstacle: true,
  },
  {
    name: 'a copy of the large blob would not fit',
    options: { space: async () => ({ isShort: false, workingBytes: large.digest.size - 1 }) },
    want: ['compressed', 'plain'],
    isObstacle: true,
  },
])('converts what it may if $name', async ({ options, want, isObstacle }) => {
  const server = await serverWithBlobs(options);
  expect((await gc(server)).obstacles).toHaveLength(isObstacle ? 1 : 0);
  expect(server.forms()).toEqual(want);
});

it.each([
  { code: 'unavailable', want: { obstacles: ['b: no good'], nodeCount: 1 } },
  { code: 'internal', want: { message: 'the garbage was collected, but saving space failed: b: no good' } },
] as const)('converts its own blobs, and reports that another node is $code', async ({ code, want }) => {
  const others = [{ ...idleNode, runStep: () => Promise.reject(new CairnError(code, 'no good')) }];
  const server = await serverWithBlobs({ adaptBackend: (backend) => withReplicas(backend, 1, others) });
  expect(await gc(server).catch((error: unknown) => error)).toMatchObject(want);
  expect(server.forms()).toEqual(['compressed', 'chunked']);
});

it('resumes when an obstacle is gone', async () => {
  let obstacle: string | undefined = 'upgrade b';
  const { pass, forms } = await serverWithBlobs({ obstacle: async () => obstacle });
  await pass(2 * coldAfterSeconds);
  expect(forms()).toEqual(['plain', 'plain']);
  obstacle = undefined;
  await pass(coldAfterSeconds);
  expect(forms()).toEqual(['compressed', 'chunked']);
});

it('stores little for an edited copy, or for a file with the same content, and reports what it saved', async () => {
  const server = await runServer();
  const { store, files, local } = server;
  const first = random.bytes(3 * 2 ** 20);
  const second = named(concatBytes([first.subarray(0, 2 ** 20), Uint8Array.of(1), first.subarray(2 ** 20)]));
  for (const bytes of [first, second.bytes]) await store.write(bytes);
  const { logicalBytes, storedBytes, savedBytes } = await gc(server);
  expect([logicalBytes, savedBytes]).toEqual([2 * first.length + 1, logicalBytes - storedBytes]);
  expect(storedBytes).toBeLessThan(1.2 * first.length);
  await files.upload('file', second.bytes);
  expect(local.encodings.space.storedBytes).toBe(storedBytes);
});

it('reports the blobs whose paths are known, and converts them only on request', async () => {
  const server = await serverWithBlobs();
  await server.local.paths.keep(large.digest.hash);
  expect((await gc(server)).keptPathBytes).toBe(large.digest.size);
  expect(server.formOf(large)).toBe('plain');
  expect((await gc(server, true)).keptPathBytes).toBe(0);
  expect(server.formOf(large)).toBe('chunked');
});

it('closes in the middle of a conversion, without reporting a failure', async () => {
  const { savings, local, pass, formOf, failures } = await serverWithBlobs();
  while (local.encodings.space.storedBytes === local.encodings.space.logicalBytes) await pass(0.02);
  await savings.close();
  expect([formOf(large), failures]).toEqual(['plain', []]);
});
