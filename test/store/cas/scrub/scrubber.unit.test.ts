// Tests the scrubber's schedule with a fake store and a fake clock.

import { expect, it } from 'vitest';
import { type BlobHash, type Digest, hashHex, toDigest, toHash } from '../../../../src/base/digest.js';
import { CairnError } from '../../../../src/base/errors.js';
import { storeLimits } from '../../../../src/base/limits/store.js';
import { taskLimits } from '../../../../src/base/limits/task.js';
import type { ListOptions } from '../../../../src/base/store/blob-store.js';
import { Scrubber, type ScrubberDeps } from '../../../../src/store/cas/scrub/scrubber.js';
import { type ScrubRecord, scrubRangeCount } from '../../../../src/store/cas/scrub-record.js';
import type { BlobCondition, OnRead } from '../../../../src/store/cas/verify-blob.js';
import { seededRandom } from '../../../support/simulation/random.js';
import { ManualClock } from '../../../support/time/manual-clock.js';
import { tasksOn } from '../../../support/time/tasks.js';

const roundTime = taskLimits.scrubRoundMilliseconds;
const rangeTime = roundTime / scrubRangeCount;

class AskedStore {
  readonly digests: Digest[];
  /** In hex, in the order in which they were read. */
  read: string[] = [];
  bytesRead = 0;
  damagedCount = 0;
  result: (hash: BlobHash) => BlobCondition = () => 'whole';

  constructor(count: number, size = 10) {
    const random = seededRandom(4);
    this.digests = Array.from({ length: count }, () => toDigest(toHash(random.bytes(32)), size));
    this.digests.sort((a, b) => Buffer.compare(a.hash, b.hash));
  }

  get all(): string[] {
    return this.digests.map(({ hash }) => hashHex(hash));
  }

  async list({ after, limit }: ListOptions): Promise<Digest[]> {
    return this.digests.filter(({ hash }) => !after || Buffer.compare(hash, after) > 0).slice(0, limit);
  }

  async listDamaged(): Promise<Digest[]> {
    return [];
  }

  async scrub(hash: BlobHash, onRead: OnRead): Promise<BlobCondition> {
    this.read.push(hashHex(hash));
    const { size } = this.digests.find((digest) => digest.hash === hash)!;
    for (let at = 0; at < size; at += storeLimits.readBytesMax) {
      const bytes = Math.min(storeLimits.readBytesMax, size - at);
      this.bytesRead += bytes;
      await onRead(bytes);
    }
    return this.result(hash);
  }
}

/** Storage for the record that outlives the scrubber. */
class Place {
  record: ScrubRecord | undefined;
  writes = 0;
  read = async () => this.record;
  write = async (record: ScrubRecord) => {
    this.writes++;
    this.record = record;
  };
}

async function open(store: AskedStore, deps: Partial<ScrubberDeps> = {}) {
  const clock = new ManualClock();
  const place = new Place();
  const reports: string[] = [];
  const report = (_level: string, message: string) => reports.push(message);
  const tasks = tasksOn(deps.clock ?? clock);
  const scrubber = await Scrubber.open({ store, clock, tasks, place, report, ...deps });
  return { clock, place, reports, scrubber };
}

/** Advances the clock in steps, running the work that is due. */
async function pass(clock: ManualClock, milliseconds: number, step: number): Promise<void> {
  for (let passed = 0; passed < milliseconds; passed += step) {
    clock.advance(step);
    for (let turn = 0; turn < 20; turn++) await new Promise(setImmediate);
  }
}

it('reads every blob after startup, then once per round at an even pace', async () => {
  const store = new AskedStore(500);
  const { clock, scrubber } = await open(store);
  scrubber.start();
  await pass(clock, taskLimits.scrubDelayMilliseconds - 1000, 1000);
  expect(store.read).toEqual([]);
  expect(scrubber.state).toEqual({ checkedSince: 0, checkedPart: 0, damaged: 0, unreadable: 0 });
  const began = clock.now();
  while (scrubber.state.checkedSince === 0) await pass(clock, 1, 1);
  expect(store.read).toEqual(store.all);
  expect(scrubber.state.checkedPart).toBe(1);
  expect(scrubber.state.checkedSince).toBeGreaterThanOrEqual(began);

  store.read = [];
  await pass(clock, roundTime / 2, rangeTime / 2);
  expect(store.read.length).toBeGreaterThan(200);
  expect(store.read.length).toBeLessThan(300);
  await pass(clock, roundTime / 2 + rangeTime, rangeTime / 2);
  expect(store.read.slice(0, 500)).toEqual(store.all);
  await scrubber.close();
});

it('counts the creation of a store as its first round', async () => {
  const store = new AskedStore(0);
  const { clock, scrubber } = await open(store);
  const created = clock.now();
  scrubber.start();
  store.digests.push(...new AskedStore(50).digests);
  await pass(clock, 2 * taskLimits.scrubDelayMilliseconds, 1000);
  expect([store.read, scrubber.state.checkedSince]).toEqual([[], created]);
  await pass(clock, roundTime + rangeTime, rangeTime / 2);
  expect(store.read.slice(0, 50)).toEqual(store.all);
  await scrubber.close();
});

it('resumes where it was after a restart', async () => {
  const store = new AskedStore(300);
  const first = await open(store);
  first.scrubber.start();
  store.result = () => {
    // In the middle of a range.
    if (store.read.length === 100) void first.scrubber.close();
    return 'whole';
  };
  while (store.read.length < 100) await pass(first.clock, 1000, 1000);
  await first.scrubber.close();
  const { length } = store.read;
  expect(length).toBeLessThan(102);
  const second = await open(store, { place: first.place, clock: first.clock });
  expect(second.scrubber.checkedSince(store.digests[50]!.hash)).toBeGreaterThan(0);
  expect(second.scrubber.checkedSince(store.digests[200]!.hash)).toBeUndefined();
  second.scrubber.start();
  while (store.read.length < 300) await pass(first.clock, 1000, 1000);
  expect(store.read).toEqual(store.all);
  await second.scrubber.close();
});

it('starts with the least recently checked range', async () => {
  const store = new AskedStore(300);
  const { clock, scrubber, place } = await open(store);
  const now = clock.now();
  // All ranges are overdue, the last ones most.
  const checkedAt = Array.from({ length: scrubRangeCount }, (_, range) => now - 2 * roundTime - range);
  place.record = { checkedAt, unreadable: checkedAt.map(() => 0), inProgress: undefined };
  const other = await Scrubber.open({
    store,
    clock,
    place,
    tasks: tasksOn(clock),
    report: () => {},
  });
  other.start();
  while (store.read.length < 300) await pass(clock, 1000, 1000);
  const parts = store.read.map((hex) => Number.parseInt(hex.slice(0, 2), 16));
  expect(parts).toEqual(parts.toSorted((a, b) => b - a));
  await other.close();
  await scrubber.close();
});

it('throttles itself unless a caller is waiting', async () => {
  const mib = 2 ** 20;
  const store = new AskedStore(10, 1000 * mib);
  const { clock, scrubber } = await open(store);
  scrubber.start();
  await pass(clock, taskLimits.scrubDelayMilliseconds, 1000);
  const before = store.bytesRead;
  await pass(clock, 10_000, 10);
  const rate = (store.bytesRead - before) / 10;
  expect(rate).toBeLessThanOrEqual(taskLimits.scrubBytesPerSecondMax * 1.1);
  expect(rate).toBeGreaterThan(taskLimits.scrubBytesPerSecondMax / 4);
  const progress: number[] = [];
  const scrubbing = scrubber.scrubNow({ onProgress: ({ bytes }) => progress.push(bytes) });
  // The current pause is the last.
  clock.advance(1000);
  expect(await scrubbing).toEqual({ blobs: 10, bytes: 10_000 * mib, damaged: 0, unreadable: 0 });
  expect(progress.at(-1)).toBe(10_000 * mib);
  await scrubber.close();
});

it('counts damaged and unreadable blobs, continues, and requests repairs', async () => {
  const store = new AskedStore(300);
  const [damaged, unreadable] = [store.digests[10]!.hash, store.digests[20]!.hash];
  store.result = (hash) => {
    if (hash === unreadable) throw new CairnError('storage', 'a bad sector');
    return hash === damaged ? 'damaged' : 'whole';
  };
  const repaired: BlobHash[] = [];
  const { scrubber, reports, place, clock } = await open(store, {
    repair: async (hash) => {
      repaired.push(hash);
    },
  });
  expect(await scrubber.scrubNow()).toMatchObject({ blobs: 300, damaged: 1, unreadable: 1 });
  expect(repaired).toEqual([damaged]);
  expect(reports).toEqual(['the disk cannot read a blob']);
  expect(scrubber.state.unreadable).toBe(1);
  await scrubber.close();
  const again = await Scrubber.open({
    store,
    clock,
    place,
    tasks: tasksOn(clock),
    report: () => {},
  });
  expect(again.state.unreadable).toBe(1);
  store.result = () => 'whole';
  await again.scrubNow();
  expect(again.state.unreadable).toBe(0);
  await again.close();
});

it('can be canceled, and starts over if its record is damaged', async () => {
  const store = new AskedStore(300);
  const { scrubber, reports } = await open(store, {
    place: {
      read: () => Promise.reject(new CairnError('corrupt', 'damaged')),
      write: () => Promise.reject(new CairnError('no_space', 'full')),
    },
  });
  expect(reports).toHaveLength(1);
  const stop = new AbortController();
  const scrubbing = scrubber.scrubNow({ signal: stop.signal, onProgress: () => stop.abort() });
  await expect(scrubbing).rejects.toMatchObject({ code: 'canceled' });
  expect(store.read.length).toBeLessThan(300);
  await scrubber.close();
  expect(reports).toHaveLength(2);
});
