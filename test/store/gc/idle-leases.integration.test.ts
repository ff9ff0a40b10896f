// The durable record of idle leases, in a real file.

import { appendFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { BlobHash } from '../../../src/base/digest.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { type IdleLeaseStorage, IdleLeases } from '../../../src/store/gc/idle-leases.js';
import { Leases, shareLeases } from '../../../src/store/gc/leases.js';
import { idleLeasesFile, readLeases } from '../../../src/store/gc/leases-file.js';
import { itRandom } from '../../support/it-random.js';
import { withDirectory } from '../../support/local-store.js';
import { ManualClock } from '../../support/manual-clock.js';
import { tasksOn } from '../../support/tasks.js';

const [keepSeconds, cellsCount] = [20, 1024];
const blobs = Array.from({ length: 30 }, (_, index) => digestBlob(Buffer.from(`blob ${index}`)));
const hashes = blobs.map(({ hash }) => hash);

/** A process that starts in the directory, as after a crash. */
async function start(directory: string, adapt = (storage: IdleLeaseStorage) => storage) {
  const shared = shareLeases(keepSeconds, cellsCount);
  const storage = adapt(idleLeasesFile(directory, () => ''));
  const clock = new ManualClock();
  const idle = new IdleLeases({ leases: shared, storage, clock, tasks: tasksOn(clock) });
  const saved = await readLeases(directory, cellsCount);
  if (saved !== undefined && 'entries' in saved) idle.recover(saved);
  const leases = new Leases(shared, (cells) => idle.unrecord(cells));
  return {
    leases,
    checkpoint: () => idle.checkpoint({ list: async () => blobs }),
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
        removeCells: (cells) => mayFail(() => storage.removeCells(cells)),
        clear: () => storage.clear(),
      };
    };
    /** The real time, and when the acknowledged leases end. */
    let time = 0;
    const ends = new Map<BlobHash, number>();
    let process = await start(directory, failing);
    for (let step = 0; step < 80; step++) {
      const checkpoint = random.chance(0.4) && process.checkpoint().catch(() => {});
      const leasing = Array.from({ length: 3 }, async (_, turns) => {
        for (let turn = 0; turn < turns; turn++) await new Promise(setImmediate);
        const hash = random.pick(hashes);
        await process.lease(hash);
        ends.set(hash, time + keepSeconds);
      });
      await Promise.all([checkpoint, ...leasing]);
      const recovered = await start(directory, failing);
      expect([...ends].filter(([hash, end]) => time + recovered.secondsLeft(hash) < end)).toEqual([]);
      if (random.chance(0.05)) process = recovered;
      process.pass(2);
      time += 2;
    }
  }),
);
