// The durable record of idle leases, in a real file.

import { appendFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { BlobHash } from '../../../src/base/digest.js';
import { crc32 } from '../../../src/base/node/crc32.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { type IdleLeaseStorage, IdleLeases } from '../../../src/store/eviction/idle-leases.js';
import { Leases, shareLeases } from '../../../src/store/eviction/leases.js';
import { idleLeasesFile, readLeases } from '../../../src/store/eviction/leases-file.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { withDirectory } from '../../support/stores/local-store.js';
import { ManualClock } from '../../support/time/manual-clock.js';
import { tasksOn } from '../../support/time/tasks.js';

const keepSeconds = 20;
const blobs = Array.from({ length: 30 }, (_, index) => digestBlob(Buffer.from(`blob ${index}`)));
const hashes = blobs.map(({ hash }) => hash);

/** A process that starts in the directory, as after a crash. */
async function start(
  directory: string,
  adapt = (storage: IdleLeaseStorage) => storage,
  { seconds = keepSeconds, chainsCount = 1024, breaksLeases = false } = {},
) {
  const shared = shareLeases(seconds, chainsCount, { breaksLeases });
  const storage = adapt(idleLeasesFile(directory, () => ''));
  const clock = new ManualClock();
  const idle = new IdleLeases({ leases: shared, storage, clock, tasks: tasksOn(clock) });
  const saved = await readLeases(directory);
  if (saved !== undefined) await idle.recover(saved);
  const leases = new Leases(shared, (entries) => idle.unrecord(entries));
  return {
    leases,
    checkpoint: (stored = blobs) => idle.checkpoint({ list: async () => stored }),
    secondsLeft: (hash: BlobHash) => leases.expiryOf(hash) - leases.now,
    lease(hash: BlobHash) {
      leases.grant([hash]);
      return leases.untilDurable([hash]);
    },
    pass(seconds: number) {
      for (let second = 0; second < seconds; second++) leases.advanceClock();
    },
  };
}

it('knows after a crash which leases have expired, and writes only for the first lease of an idle blob', () =>
  withDirectory(async (directory) => {
    const [expired, idle, busy, renewed] = hashes as [BlobHash, BlobHash, BlobHash, BlobHash];
    const before = await start(directory);
    before.pass(keepSeconds);
    expect(before.lease(idle)).toBeUndefined();
    before.pass(keepSeconds / 2);
    await before.lease(busy);
    await before.checkpoint();
    expect(before.lease(busy)).toBeUndefined();
    await expect(before.lease(renewed)).resolves.toBeUndefined();
    expect(before.lease(renewed)).toBeUndefined();
    const { secondsLeft } = await start(directory);
    expect([expired, idle, busy, renewed].map(secondsLeft)).toEqual([-10, 11, 21, 21]);
  }));

it.each([
  { name: 'damaged', spoil: (path: string) => appendFile(path, 'x') },
  { name: 'missing', spoil: (path: string) => rm(path) },
])('leases every blob after a crash if the record is $name', ({ spoil }) =>
  withDirectory(async (directory) => {
    const before = await start(directory);
    before.pass(2 * keepSeconds);
    await before.checkpoint();
    await spoil(join(directory, 'promises'));
    const { leases } = await start(directory);
    expect(hashes.filter((hash) => !leases.isActive(hash))).toEqual([]);
  }),
);

itRandom('never shortens an acknowledged lease, whichever writes fail and whenever the process crashes', 3, (random) =>
  withDirectory(async (directory) => {
    const failing = (storage: IdleLeaseStorage): IdleLeaseStorage => {
      const mayFail = async (write: () => Promise<void>) => {
        if (random.chance(0.9)) return write();
        if (random.chance(0.5)) await write();
        throw new Error('the disk is full');
      };
      return {
        replace: (record) => mayFail(() => storage.replace(record)),
        remove: (keys) => mayFail(() => storage.remove(keys)),
        clear: () => storage.clear(),
      };
    };
    /** The real time, and when the acknowledged leases end. */
    let time = 0;
    const ends = new Map<BlobHash, number>();
    // The smaller table has no entries for half of the blobs.
    const restart = () => start(directory, failing, { chainsCount });
    const chainsCount = random.pick([4, 1024]);
    let process = await restart();
    for (let step = 0; step < 80; step++) {
      const checkpoint = random.chance(0.4) && process.checkpoint().catch(() => {});
      const leasing = Array.from({ length: 3 }, async (_, turns) => {
        for (let turn = 0; turn < turns; turn++) await new Promise(setImmediate);
        const hash = random.pick(hashes);
        await process.lease(hash);
        ends.set(hash, time + keepSeconds);
      });
      await Promise.all([checkpoint, ...leasing]);
      const recovered = await start(directory, (storage) => ({ ...storage, clear: async () => {} }));
      expect([...ends].filter(([hash, end]) => time + recovered.secondsLeft(hash) < end)).toEqual([]);
      if (random.chance(0.05)) process = await restart();
      process.pass(2);
      time += 2;
    }
  }),
);

it('keeps a long lease through a restart with a shorter period, and another crash', () =>
  withDirectory(async (directory) => {
    const first = await start(directory);
    first.pass(keepSeconds);
    await first.checkpoint();
    await first.lease(hashes[0]!);
    await (await start(directory, undefined, { seconds: 2 })).checkpoint();
    expect((await start(directory, undefined, { seconds: 2 })).secondsLeft(hashes[0]!)).toBe(keepSeconds + 1);
  }));

it('keeps the LRU order through a crash, and delays no lease, where leases may be broken', () =>
  withDirectory(async (directory) => {
    const before = await start(directory, undefined, { breaksLeases: true });
    for (const hash of hashes) {
      before.pass(1);
      await before.lease(hash);
    }
    await before.checkpoint();
    const ranks = hashes.map((hash) => before.leases.rankOf(hash));
    expect(before.lease(hashes[0]!)).toBeUndefined();
    const { leases } = await start(directory, undefined, { breaksLeases: true });
    expect(hashes.map((hash) => leases.rankOf(hash))).toEqual(ranks);
  }));

it('reuses the entries of deleted blobs, unless they are leased', () =>
  withDirectory(async (directory) => {
    const { leases, pass, checkpoint } = await start(directory, undefined, { chainsCount: 8 });
    leases.grant(hashes);
    pass(2 * keepSeconds);
    leases.grant([hashes[10]!]);
    pass(1);
    await checkpoint(blobs.slice(0, 10));
    expect(hashes.filter((hash) => leases.rankOf(hash) > 0)).toEqual(hashes.slice(0, 11));
    leases.grant(hashes);
    expect([leases.table.count, leases.table.last]).toEqual([30, 30]);
  }));

const words = (...numbers: number[]) => Buffer.from(Uint32Array.from(numbers).buffer);
const checked = (...pieces: Buffer[]) => Buffer.concat([...pieces, words(crc32(Buffer.concat(pieces)))]);
const frame = (...numbers: number[]) => checked(words(4 * numbers.length, ...numbers));

it('takes a file of another version for a missing one', () =>
  withDirectory(async (directory) => {
    const withoutFile = hashes.slice(0, 3).map((await start(directory)).secondsLeft);
    await writeFile(join(directory, 'promises'), Buffer.concat([frame(2, 100, 20), frame(1, 90), frame(1)]));
    expect(hashes.slice(0, 3).map((await start(directory)).secondsLeft)).toEqual(withoutFile);
  }));
