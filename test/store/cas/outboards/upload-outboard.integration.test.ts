import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { CairnError } from '../../../../src/base/errors.js';
import { protocolLimits } from '../../../../src/base/limits/protocol.js';
import { storeLimits } from '../../../../src/base/limits/store.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { groupBytes } from '../../../../src/lib/blake3/slice/slice-walk.js';
import { SubtreeHasher } from '../../../../src/lib/blake3/slice/subtree-hasher.js';
import { nodeFileSystem } from '../../../../src/lib/log/node-file-system.js';
import { openStopped } from '../../../../src/server/offline/backup/open-stopped.js';
import { outboardPath } from '../../../../src/store/cas/outboards/outboard-paths.js';
import { parentsOf } from '../../../support/content/slices.js';
import { lowerLimits } from '../../../support/runner/lower-limits.js';
import { testDirectory } from '../../../support/servers/tiers.js';
import { itRandom } from '../../../support/simulation/it-random.js';
import { randomSplit, seededRandom } from '../../../support/simulation/random.js';
import { openStoreIn, withDirectory } from '../../../support/stores/local-store.js';

const blob = seededRandom(1).bytes(300_000);
const digest = digestBlob(blob);
const halves = [blob.subarray(0, 150_000), blob.subarray(150_000)];
const fail = () => Promise.reject(new CairnError('storage', 'a failure'));

beforeEach(() => lowerLimits(storeLimits, { lazyOutboardBlobBytesMax: 100_000, outboardRunBytes: 4 * groupBytes }));

async function* stream(pieces: readonly Uint8Array[], atEnd?: () => Promise<unknown>) {
  yield* pieces;
  await atEnd?.();
}

async function start() {
  const directory = await testDirectory();
  const fs = { ...nodeFileSystem };
  const store = await openStoreIn(directory, { fs, durability: 'memory' });
  onTestFinished(() => store.close());
  const files = async () =>
    (await Promise.all(['temp', 'outboards'].map((name) => fs.list(join(directory, name))))).flat();
  return { fs, store, files };
}

itRandom("concurrent uploads get the library's digest, and an outboard if they have their declared size", 8, (random) =>
  withDirectory(async (directory) => {
    const store = await openStoreIn(directory, { durability: 'memory' });
    const upload = async () => {
      const bytes = random.bytes(
        groupBytes * random.between(1, 40) + random.pick([-1, 0, 1, random.below(groupBytes)]),
      );
      const size = bytes.length + random.pick([0, 0, 0, 1, random.below(2 ** 20), 2 ** 39, 2 ** 50]);
      const pieces = randomSplit(random, bytes, random.pick([1000, 40_000, 400_000]));
      const { digest } = await store.write(stream(pieces), { size });
      expect(digest).toEqual(digestBlob(bytes));
      const outboard = await readFile(outboardPath(directory, digest.hash)).catch(() => undefined);
      if (size > bytes.length || size <= storeLimits.lazyOutboardBlobBytesMax) expect(outboard).toBeUndefined();
      else expect(outboard?.equals(await parentsOf(bytes))).toBe(true);
    };
    await Promise.all(Array.from({ length: 12 }, upload)).finally(() => store.close());
    expect(await nodeFileSystem.list(join(directory, 'temp'))).toEqual([]);
  }),
);

it.each([
  { name: 'is too short', options: { expect: { hash: digest.hash, size: blob.length + 1 } } },
  { name: 'is too long', options: { size: blob.length - 1 } },
  { name: 'has another hash', options: { expect: digestBlob(new Uint8Array(blob.length)) } },
])('an upload that $name fails and leaves no file', async ({ options }) => {
  const { store, files } = await start();
  await expect(store.write(stream(halves), options)).rejects.toMatchObject({ code: 'digest_mismatch' });
  expect(await files()).toEqual([]);
});

it.each([
  { sentBytes: 1, filesCount: 0 },
  { sentBytes: 50_000, filesCount: 1 },
  { sentBytes: 200_000, filesCount: 2 },
])('a huge upload that stalls after $sentBytes bytes has $filesCount files until it is canceled', async (row) => {
  const { store, files } = await start();
  const stop = new AbortController();
  const source = stream([blob.subarray(0, row.sentBytes)], async () => {
    expect(await files()).toHaveLength(row.filesCount);
    stop.abort();
    await new Promise(() => {});
  });
  const writing = store.write(source, { size: protocolLimits.blobBytesMax, signal: stop.signal });
  await expect(writing).rejects.toMatchObject({ code: 'canceled' });
  expect(await files()).toEqual([]);
});

it('a backup repository drops its outboards when it compacts', async () => {
  const directory = await testDirectory();
  const repository = await openStopped(directory);
  onTestFinished(() => repository.close());
  const outboards = () => nodeFileSystem.list(join(directory, 'outboards'));
  await repository.store.write(blob);
  expect(await outboards()).toHaveLength(1);
  await repository.compact();
  expect(await outboards()).toEqual([]);
});

it.each(['load', 'create', 'write', 'rename'])("an upload succeeds if its outboard's %s fails", async (step) => {
  const { fs, store, files } = await start();
  const { create, rename } = fs;
  const load = vi.spyOn(SubtreeHasher, 'load');
  onTestFinished(() => load.mockRestore());
  // The first file is the blob's.
  const second = vi.spyOn(fs, 'create').mockImplementationOnce(create);
  if (step === 'load') load.mockImplementation(fail);
  if (step === 'create') second.mockImplementationOnce(fail);
  if (step === 'write')
    second.mockImplementationOnce(async (path) => Object.assign(await create(path), { write: fail }));
  if (step === 'rename') fs.rename = (from, to) => (to.includes('outboards') ? fail() : rename(from, to));
  expect(await store.write(stream(halves), { expect: digest })).toMatchObject({ digest, existed: false });
  expect(await files()).toEqual([]);
});
