import { readdir, readFile, rm, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { type Digest, hashHex } from '../../../../src/base/digest.js';
import { CairnError } from '../../../../src/base/errors.js';
import { savingsLimits } from '../../../../src/base/limits/savings.js';
import { storeLimits } from '../../../../src/base/limits/store.js';
import { systemRandom as random } from '../../../../src/base/random.js';
import { nodeFileSystem } from '../../../../src/lib/log/node-file-system.js';
import { outboardPath } from '../../../../src/store/cas/outboards/outboard-paths.js';
import {
  OutboardScanner,
  outboardFirstScanMilliseconds,
  outboardFreeBytesMin,
  outboardScanMilliseconds,
} from '../../../../src/store/cas/outboards/outboard-scanner.js';
import { parentsOf } from '../../../support/content/slices.js';
import { lowerLimits } from '../../../support/runner/lower-limits.js';
import { testDirectory } from '../../../support/servers/tiers.js';
import { openStoreIn } from '../../../support/stores/local-store.js';
import { ManualClock } from '../../../support/time/manual-clock.js';
import { tasksOn } from '../../../support/time/tasks.js';

const large = new Uint8Array(1_200_000);
const namesOf = (...blobs: Digest[]) => blobs.map(({ hash }) => hashHex(hash)).sort();

/** The store has two large blobs and a small one, and no outboards. */
async function start() {
  lowerLimits(storeLimits, { lazyOutboardBlobBytesMax: 100_000 });
  lowerLimits(savingsLimits, { savingsListCountMax: 1 });
  const directory = await testDirectory();
  const store = await openStoreIn(directory, { durability: 'memory' });
  const write = async (size: number) => (await store.write(large.subarray(0, size))).digest;
  const blobs = [await write(large.length), await write(100_001), await write(100_000)] as const;
  await rm(join(directory, 'outboards'), { recursive: true });
  const clock = new ManualClock();
  const errors: unknown[] = [];
  const tasks = tasksOn(clock, (error) => errors.push(error));
  const space = vi.fn(async () => ({ totalBytes: 2 ** 40, freeBytes: 2 ** 40 }));
  const fs = { ...nodeFileSystem, space };
  const open = vi.spyOn(store.encodings, 'openStored');
  const scanner = new OutboardScanner({ fs, directory, random, tasks, store: store.encodings }).start();
  onTestFinished(() => scanner.close().then(() => store.close()));
  const builtAfter = async (milliseconds: number) => {
    clock.advance(milliseconds);
    await expect.poll(() => tasks.list().map(({ state }) => state)).toEqual(['idle']);
    expect(await readdir(join(directory, 'temp'))).toEqual([]);
    return (await fs.list(join(directory, 'outboards'))).sort();
  };
  return { directory, store, blobs, builtAfter, open, space, errors };
}

it('scans for large blobs, and reads only those whose outboard is missing or truncated', async () => {
  const { directory, blobs, builtAfter, open } = await start();
  expect(await builtAfter(outboardFirstScanMilliseconds)).toEqual(namesOf(blobs[0], blobs[1]));
  const path = outboardPath(directory, blobs[0].hash);
  await truncate(path, 64);
  await builtAfter(outboardScanMilliseconds);
  expect(open).toHaveBeenCalledTimes(3);
  expect((await readFile(path)).equals(await parentsOf(large))).toBe(true);
});

it('reports a failed build, continues with the next blob, and retries in the next scan', async () => {
  const { builtAfter, open, errors } = await start();
  open.mockRejectedValueOnce(new CairnError('storage', 'a failed read'));
  expect(await builtAfter(outboardFirstScanMilliseconds)).toHaveLength(1);
  expect(errors).toMatchObject([{ code: 'storage' }]);
  expect(await builtAfter(outboardScanMilliseconds)).toHaveLength(2);
});

it('abandons a blob that is deleted during its build', async () => {
  const { store, builtAfter, open, errors } = await start();
  open.mockImplementation((hash) => store.open(hash).finally(() => store.delete([hash])));
  expect([await builtAfter(outboardFirstScanMilliseconds), errors]).toEqual([[], []]);
});

it('leaves the last free space to writes', async () => {
  const { builtAfter, space } = await start();
  space.mockResolvedValue({ totalBytes: 2 ** 40, freeBytes: outboardFreeBytesMin });
  expect(await builtAfter(outboardFirstScanMilliseconds)).toEqual([]);
});
