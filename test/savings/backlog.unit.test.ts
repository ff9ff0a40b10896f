// The background passes over a full cache.

import { expect, it, vi } from 'vitest';
import { concatBytes } from '../../src/base/bytes.js';
import { savingsLimits } from '../../src/base/limits/savings.js';
import type { NamedBlob } from '../../src/base/store/blob-store.js';
import { Sketches } from '../../src/savings/sketches.js';
import { compressibleBytes, named, readBlob } from '../support/content/converted-blobs.js';
import { lowerLimits } from '../support/runner/lower-limits.js';
import type { SavingServerOptions } from '../support/servers/saving-server.js';
import { seededRandom } from '../support/simulation/random.js';
import { runServer } from './running-server.js';

const random = seededRandom(1);
const [first, unrelated] = [named(compressibleBytes(random, 2 ** 20)), named(compressibleBytes(random, 2 ** 20))];
const second = named(concatBytes([compressibleBytes(random, 1001), first.bytes]));

async function start(options?: Partial<SavingServerOptions>) {
  const server = await runServer({
    settings: { cache: {} },
    storeOptions: { compresses: true },
    space: async () => ({ isShort: true, workingBytes: 2 ** 30 }),
    ...options,
  });
  const add = async (...blobs: NamedBlob[]) => {
    for (const { bytes } of blobs) await server.store.write(bytes);
    await server.pass(60);
  };
  await add();
  return { ...server, add };
}

it('cuts only related blobs, without listing the store, loading the sketches or compacting', async () => {
  const { add, formOf, local, store, failures } = await start();
  const { encodings } = local;
  const costly = [vi.spyOn(encodings, 'listStored'), vi.spyOn(encodings, 'reclaim'), vi.spyOn(Sketches, 'load')];
  await add(first, unrelated);
  expect([first, unrelated].map(formOf)).toEqual(['compressed', 'compressed']);
  const { storedBytes } = encodings.space;
  await add(second);
  expect([first, second, unrelated].map(formOf)).toEqual(['chunked', 'chunked', 'compressed']);
  expect(encodings.space.storedBytes).toBeLessThan(1.2 * storedBytes);
  expect(await readBlob(store, second.digest.hash)).toEqual(second.bytes);
  for (const spy of costly) expect(spy).not.toHaveBeenCalled();
  expect(failures).toEqual([]);
});

it('reads fewer new blobs while none shares chunks, and all of them again after a find', async () => {
  lowerLimits(savingsLimits, { sketchesPerHalvingCount: 2, sketchStrideMax: 2 });
  const { add, formOf, local } = await start();
  const open = vi.spyOn(local.encodings, 'openStored');
  const readCountOf = async (count: number) => {
    open.mockClear();
    await add(...Array.from({ length: count }, () => named(compressibleBytes(random, 2 ** 20))));
    return open.mock.calls.length;
  };
  await add(first, unrelated);
  expect(await readCountOf(5)).toBe(2);
  await add(second);
  expect(formOf(second)).toBe('chunked');
  expect(await readCountOf(2)).toBe(2);
});

it('takes no evicted relative for evidence', async () => {
  const { add, formOf, store } = await start();
  await add(first);
  await store.delete([first.digest.hash]);
  await add(second);
  expect(formOf(second)).toBe('compressed');
});

it('compresses a file whose first block did not shrink', async () => {
  const { add, formOf } = await start();
  const blob = named(concatBytes([random.bytes(70_000), first.bytes]));
  await add(blob);
  expect(formOf(blob)).toBe('compressed');
});

it.each([1, 10])('loses no blob during an obstacle, with a backlog of up to %i', async (conversionBacklogCountMax) => {
  lowerLimits(savingsLimits, { conversionBacklogCountMax });
  let obstacle: string | undefined;
  const { add, formOf } = await start({ obstacle: async () => obstacle });
  obstacle = 'upgrade b';
  await add(first, second);
  obstacle = undefined;
  await add();
  expect([first, second].map(formOf)).toEqual(['chunked', 'chunked']);
});
