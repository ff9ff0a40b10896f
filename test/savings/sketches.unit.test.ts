// Which large blobs a pass cuts, and which stay whole.

import { expect, it, vi } from 'vitest';
import { concatBytes } from '../../src/base/bytes.js';
import { savingsLimits } from '../../src/base/limits/savings.js';
import type { NamedBlob } from '../../src/base/store/blob-store.js';
import { prefixRange, textKey } from '../../src/meta/keys.js';
import { compressibleBytes, named, readBlob } from '../support/content/converted-blobs.js';
import { lowerLimits } from '../support/runner/lower-limits.js';
import { seededRandom } from '../support/simulation/random.js';
import { runServer } from './running-server.js';

const mib = 2 ** 20;
const random = seededRandom(1);
const [first, unrelated] = [named(random.bytes(2 * mib)), named(random.bytes(2 * mib))];
/** Both ends differ, and the common bytes have moved. */
const second = named(concatBytes([random.bytes(300_001), first.bytes.subarray(1000, -1000), random.bytes(5000)]));

async function start(sketchesCountMax = 10) {
  lowerLimits(savingsLimits, { sketchedBlobBytesMin: mib, sketchesCountMax });
  const server = await runServer();
  return {
    ...server,
    sketchCount: () => server.kv.count(prefixRange(textKey('retain/sketch/'))),
    /** Writes the blobs, and runs one pass. */
    async add(...blobs: NamedBlob[]) {
      for (const { bytes } of blobs) await server.store.write(bytes);
      await server.savings.runStep('share', {});
    },
  };
}

it.each([
  { when: 'together', passes: [[first, unrelated, second]] },
  { when: 'one after the other', passes: [[first, unrelated], [second]] },
])('cuts two versions that arrive $when, and leaves another blob whole', async ({ passes }) => {
  const { add, formOf, local, store, sketchCount } = await start();
  for (const blobs of passes) await add(...blobs);
  expect([first, second, unrelated].map(formOf)).toEqual(['chunked', 'chunked', 'plain']);
  expect(local.encodings.space.storedBytes).toBeLessThan(local.encodings.space.logicalBytes - mib / 2);
  expect(await readBlob(store, second.digest.hash)).toEqual(second.bytes);
  expect(await sketchCount()).toBe(1);
});

it('cuts a blob once its chunks are stored', async () => {
  const { add, formOf, store, savings } = await start();
  await add(first);
  await store.write(second.bytes);
  await savings.split(second.digest);
  expect([first, second].map(formOf)).toEqual(['plain', 'chunked']);
  await add();
  expect(formOf(first)).toBe('chunked');
});

it.each([
  { name: 'repeats itself', blob: () => named(concatBytes([first.bytes, first.bytes])) },
  { name: 'is compressible', blob: () => named(compressibleBytes(seededRandom(2), mib)) },
])('cuts a blob that $name', async ({ blob }) => {
  const { add, formOf } = await start();
  await add(blob());
  expect(formOf(blob())).toBe('chunked');
});

it('reads a blob only once, and forgets its sketch when it is deleted', async () => {
  const { add, formOf, local, store, sketchCount } = await start();
  await add(first);
  const openStored = vi.spyOn(local.encodings, 'openStored');
  await add();
  expect(openStored).not.toHaveBeenCalled();
  await store.delete([first.digest.hash]);
  await add(second);
  expect([formOf(second), await sketchCount()]).toEqual(['plain', 1]);
});

it('cuts the blobs beyond the limit of sketches', async () => {
  const { add, formOf } = await start(1);
  await add(first);
  await add(unrelated);
  expect([first, unrelated].map(formOf)).toEqual(['plain', 'chunked']);
});
