// The log records which blobs are collectable, so everything derived from it agrees.

import { existsSync } from 'node:fs';
import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { BlobHash } from '../../../src/base/digest.js';
import { storeLimits } from '../../../src/base/limits/store.js';
import { checkedLines } from '../../../src/lib/log/small-file.js';
import type { LocalStore } from '../../../src/store/cas/local-store.js';
import { seededRandom } from '../../support/simulation/random.js';
import { openStoreIn, withDirectory } from '../../support/stores/local-store.js';
import { ManualClock } from '../../support/time/manual-clock.js';

const random = seededRandom(11);
const [small, large] = [1000, storeLimits.packedBlobBytesMax + 1];

async function writeAll(store: LocalStore, count: number, collectable?: true): Promise<BlobHash[]> {
  const blobs = Array.from({ length: count }, (_, index) => random.bytes(index % 5 === 0 ? large : small));
  return (await Promise.all(blobs.map((bytes) => store.write(bytes, { collectable })))).map(
    ({ digest }) => digest.hash,
  );
}

async function expectParts(store: LocalStore, parts: readonly BlobHash[], kept: readonly BlobHash[]): Promise<void> {
  const all = [...parts, ...kept];
  expect((await store.stat(all)).every((found) => found !== undefined)).toBe(true);
  const asKept = await store.stat(all, { intent: 'keep' });
  expect(asKept.map((found) => found !== undefined)).toEqual(all.map((_, index) => index >= parts.length));
  const listed = await store.list({ collectableOnly: true, limit: 1000 });
  expect(listed.length).toBe(parts.length);
}

it.each([
  { lost: 'nothing', names: [] },
  { lost: 'the table', names: ['table.clean'] },
  { lost: 'the index', names: ['index'] },
  { lost: 'both', names: ['index', 'table.clean'] },
])('knows the collectable blobs after a start without $lost', ({ names }) =>
  withDirectory(async (directory) => {
    let store = await openStoreIn(directory);
    const [parts, kept] = [await writeAll(store, 20, true), await writeAll(store, 20)];
    await expectParts(store, parts, kept);
    await store.close();
    for (const name of names) await rm(join(directory, name), { recursive: true });
    store = await openStoreIn(directory);
    await expectParts(store, parts, kept);
    await store.close();
  }),
);

it('knows them when their rows are not in memory, and after compaction', () =>
  withDirectory(async (directory) => {
    const clock = new ManualClock();
    const options = { clock, segmentBytesTarget: 8192, indexMemoryBytes: 0, maintenanceIntervalMilliseconds: 1000 };
    let store = await openStoreIn(directory, options);
    const [parts, kept, rest]: BlobHash[][] = [[], [], []];
    for (let round = 0; round < 10; round++) {
      parts!.push(...(await writeAll(store, 1, true)));
      kept!.push(...(await writeAll(store, 1)));
      rest!.push(...(await writeAll(store, 10, round % 2 === 0 || undefined)));
    }
    await store.delete(rest!);
    const first = join(directory, 'log', '0000000000000001.log');
    await expect.poll(() => clock.advance(1000) ?? existsSync(first)).toBe(false);
    await expectParts(store, parts!, kept!);
    await store.close();
    await rm(join(directory, 'index'), { recursive: true });
    store = await openStoreIn(directory, options);
    await expectParts(store, parts!, kept!);
    await store.close();
  }));

it('sets the feature bits of an old directory before its first collectable blob', () =>
  withDirectory(async (directory) => {
    const lines = `store ${'0'.repeat(32)}\nformat 1\ncompatible 00000000\nread-only 00000000\nincompatible 00000000\n`;
    await writeFile(join(directory, 'CAIRN'), checkedLines.encode(`CAIRN blob store\n${lines}`));
    const store = await openStoreIn(directory);
    const bits = async () => /incompatible \d+/.exec(await readFile(join(directory, 'CAIRN'), 'utf8'))?.[0];
    await writeAll(store, 1);
    expect(await bits()).toBe('incompatible 00000000');
    await writeAll(store, 1, true);
    expect(await bits()).toBe('incompatible 00000007');
    await store.close();
  }));

it.each([small, large])('keeps a damaged blob of %i bytes standalone when a collectable write replaces it', (size) =>
  withDirectory(async (directory) => {
    const bytes = random.bytes(size);
    let store = await openStoreIn(directory);
    const { digest } = await store.write(bytes);
    await store.close();
    for (const entry of await readdir(directory, { recursive: true, withFileTypes: true })) {
      if (!entry.isFile()) continue;
      const path = join(entry.parentPath, entry.name);
      const content = await readFile(path);
      const at = content.indexOf(bytes.subarray(0, 100));
      if (at >= 0) await writeFile(path, content.fill(0, at, at + 100));
    }
    store = await openStoreIn(directory);
    expect(await store.verify(digest.hash, () => {})).toBe('damaged');
    await store.writeMany([{ digest, bytes }], { collectable: true });
    await expectParts(store, [], [digest.hash]);
    await store.close();
  }),
);
