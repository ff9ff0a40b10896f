// The invariants of an idle store, checked through its API and against its files.

import { expect } from 'vitest';
import { hashHex } from '../../src/base/digest.js';
import { checkBlobs } from '../../src/store/cas/fsck/check-blobs.js';
import { SegmentUsage } from '../../src/store/cas/rows/segment-usage.js';
import { seededRandom } from '../support/simulation/random.js';
import { blobs, freshBlobs, readWhole, type TestBlob } from './blobs.js';
import type { Allowed, Presence } from './ledger.js';
import type { Machine } from './machine.js';

const all = [...blobs, ...freshBlobs];

/** Whether the store reports each blob as present. */
export async function presences({ store }: Machine, of: readonly TestBlob[] = blobs): Promise<Presence[]> {
  const stats = await store.stat(of.map(({ digest }) => digest.hash));
  return stats.map((stat, i) => {
    if (stat === undefined) return 'absent';
    if (stat.size !== of[i]!.digest.size) expect.unreachable(`blob ${i} has ${stat.size} bytes`);
    return 'present';
  });
}

/**
 * Checks that every blob is in an allowed state, that visible blobs read back intact, that the listing and usage agree,
 * and that no file is orphaned. Returns which blobs are present.
 */
export async function inspect(machine: Machine, allowed: readonly Allowed[], label: string): Promise<Presence[]> {
  const { store } = machine;
  const found = await presences(machine);
  const wrong = found.flatMap((presence, i) =>
    allowed[i] === 'either' || allowed[i] === presence ? [] : [`blob ${i} is ${presence}`],
  );
  expect(wrong.join(), label).toBe('');
  const visible = all.filter((_, i) => found[i] === 'present');
  const fresh = await presences(machine, freshBlobs);
  visible.push(...freshBlobs.filter((_, i) => fresh[i] === 'present'));
  for (const { digest, bytes, hex } of visible) await expectWhole(machine, digest.hash, bytes, `${label}, ${hex}`);
  const listed = await store.list({ limit: 1000, withoutChunks: true });
  const want = visible.map(({ hex, digest }) => `${hex} ${digest.size}`).sort();
  expect(
    listed.map(({ hash, size }) => `${hashHex(hash)} ${size}`),
    label,
  ).toEqual(want);
  const bytes = visible.reduce((sum, { digest }) => sum + digest.size, 0);
  const chunks = await store.list({ limit: 1000, collectableOnly: true });
  expect(await store.usage(), label).toMatchObject({ blobs: visible.length + chunks.length, bytes });
  return found;
}

/** Checks that fsck finds no damage, and that its replay of the log gives the store's totals. */
export async function inspectLog({ disk, store }: Machine, label: string): Promise<void> {
  const flaws: unknown[] = [];
  const checked = await checkBlobs({
    fs: disk.fs,
    directory: '/data',
    random: seededRandom(1),
    wasClosed: false,
    indexedTo: undefined,
    onFlaw: (flaw) => flaw.isLoss && flaws.push(flaw),
    onRead: () => {},
  });
  checked.close();
  expect([...flaws, ...checked.damaged.values()], label).toEqual([]);
  const replayed = new SegmentUsage();
  checked.table.forEach((_hash, row) => void replayed.addBlob(row));
  const { space, chunkedCount } = store.encodings;
  expect(space, label).toEqual({ logicalBytes: checked.usage.bytes, storedBytes: replayed.storedBytes });
  expect(chunkedCount, label).toBe(replayed.chunked);
}

async function expectWhole({ store }: Machine, hash: TestBlob['digest']['hash'], bytes: Uint8Array, what: string) {
  const read = await readWhole(store, hash).catch((error: unknown) => {
    throw new Error(`${what} cannot be read`, { cause: error });
  });
  if (read === undefined || Buffer.compare(read, bytes) !== 0) expect.unreachable(`${what} is another`);
}

/** Checks that `temp/` is empty, and that each stored large blob has one file, unless it is chunked. */
export async function inspectFiles(machine: Machine, label: string): Promise<void> {
  expect(machine.filesIn('temp'), label).toEqual([]);
  const here = await presences(machine, all);
  const large = all
    .filter(({ digest }, i) => here[i] === 'present' && digest.size > 65_536)
    .filter(({ digest }) => machine.store.encodings.findStored(digest.hash)?.encoding !== 'chunked')
    .map(({ hex }) => hex);
  const files = machine.filesIn('large').map((path) => path.slice(3, 67));
  expect(files, label).toEqual(large.sort());
}
