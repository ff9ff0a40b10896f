import { beforeEach, expect, it } from 'vitest';
import { OpenUploads } from '../../../src/api/uploads/open-uploads.js';
import { fileLimits } from '../../../src/base/limits/file.js';
import { changeLimits, lowerLimits } from '../../support/runner/lower-limits.js';
import { MemoryStore } from '../../support/stores/memory-store.js';
import { ManualClock } from '../../support/time/manual-clock.js';
import { settle } from '../../support/time/settle.js';

const openUploadsCountMax = 16;
beforeEach(() => changeLimits(fileLimits, { openUploadsCountMax }));

const received = async (uploads: OpenUploads, name: string) => (await uploads.status(name))?.receivedBytes;

function setUp(idleBytesMax = 1000, monotonic = () => 0) {
  const timers = new Set<() => void>();
  const after = (_milliseconds: number, callback: () => void) => {
    timers.add(callback);
    return () => void timers.delete(callback);
  };
  const uploads = new OpenUploads({ after, monotonic }, idleBytesMax, { partSenders: async () => [] });
  const store = new MemoryStore();
  const begin = (name: string, call: Promise<void> = Promise.resolve()) =>
    uploads.begin(
      { name },
      'account',
      (source, signal) => store.write(source, { signal }),
      (upload) => upload.append(0, Uint8Array.of(1, 2, 3)).then(() => call),
    );
  return { uploads, timers, begin };
}

it('ends an upload that no call feeds, and none that is in its first call', async () => {
  const { uploads, timers, begin } = setUp();
  void begin('slow', new Promise(() => {}));
  await begin('left');
  expect(await received(uploads, 'left')).toBe(3);
  for (const expire of timers) expire();
  await expect.poll(() => received(uploads, 'left')).toBeUndefined();
  await expect(uploads.append('left', 3, Uint8Array.of(4))).rejects.toMatchObject({ code: 'unavailable' });
  expect(await received(uploads, 'slow')).toBe(3);
  expect(begin('slow')).toBeUndefined();
  uploads.close();
});

it('ends the oldest interrupted uploads when they take too much space', async () => {
  const { uploads, begin } = setUp(7);
  void begin('active', new Promise(() => {}));
  const names = ['first', 'second', 'third'];
  for (const name of names) await begin(name);
  await expect
    .poll(() => Promise.all(['active', ...names].map((name) => received(uploads, name))))
    .toEqual([3, undefined, 3, 3]);
  uploads.close();
});

it('does not count a resumed upload as interrupted until it pauses', async () => {
  const { uploads, timers, begin } = setUp(7);
  await begin('resumed');
  await uploads.append('resumed', 3, new Uint8Array(10));
  const [pause] = timers;
  await begin('other');
  await uploads.append('resumed', 13, new Uint8Array(10));
  expect([await received(uploads, 'resumed'), timers.has(pause!)]).toEqual([23, false]);
  // The pause ends, and then the wait for a retry.
  [...timers].at(-1)!();
  [...timers].at(-1)!();
  await expect.poll(() => received(uploads, 'resumed')).toBeUndefined();
  expect(await received(uploads, 'other')).toBe(3);
  uploads.close();
});

it('keeps only the latest upload that exceeds the space by itself', async () => {
  const { uploads, begin } = setUp(2);
  await begin('first');
  await begin('second');
  await settle();
  expect([await received(uploads, 'first'), await received(uploads, 'second')]).toEqual([undefined, 3]);
  uploads.close();
});

it('reports a first call that has stalled as interrupted', async () => {
  let now = 0;
  const { uploads, begin } = setUp(1000, () => now);
  void begin('silent', new Promise(() => {}));
  await settle();
  expect(await uploads.status('silent')).toEqual({ receivedBytes: 3, wasInterrupted: false });
  now += fileLimits.uploadStalledMilliseconds;
  expect(await uploads.status('silent')).toEqual({ receivedBytes: 3, wasInterrupted: true });
  await uploads.append('silent', 3, Uint8Array.of(4));
  expect((await uploads.finish('silent')).digest.size).toBe(4);
});

it('keeps a limited number of uploads open', async () => {
  const { uploads, begin } = setUp();
  for (let index = 0; index < openUploadsCountMax; index++) await begin(`${index}`);
  expect(begin('one more')).toBeUndefined();
  await uploads.finish('0');
  await expect(begin('one more')).resolves.toBeUndefined();
  expect(await received(uploads, 'one more')).toBe(3);
  uploads.close();
});

it('does not expire a resumed upload during its commit', async () => {
  const { uploads, timers, begin } = setUp();
  await begin('resumed');
  const committing = uploads.finish('resumed');
  expect(timers.size).toBe(0);
  await committing;
});

function setUpParts() {
  const [clock, store] = [new ManualClock(), new MemoryStore()];
  const otherThread = new OpenUploads(clock, 2, { partSenders: async () => [] });
  const uploads = new OpenUploads(clock, 2, otherThread);
  const wait = async (seconds: number) => {
    for (let left = seconds; left > 0; left -= 5) {
      clock.advance(5000);
      await settle();
    }
  };
  const open = async (name: string, account: string) => {
    uploads.openForParts({ name }, account, (source, signal) => store.write(source, { signal }));
    await uploads.append(name, 0, Uint8Array.of(1, 2, 3));
  };
  return { clock, uploads, open, otherThread, wait };
}

it('waits two minutes for each part, also beyond the space for interrupted uploads', async () => {
  const { clock, uploads, open } = setUpParts();
  await open('slow', 'account');
  for (const offset of [3, 4]) {
    for (let seconds = 0; seconds < 119; seconds++) clock.advance(1000);
    await settle();
    await uploads.append('slow', offset, Uint8Array.of(4));
  }
  clock.advance(120_000);
  await expect.poll(() => received(uploads, 'slow')).toBeUndefined();
});

it('keeps an upload open while a part arrives, if its account began that in time', async () => {
  const { uploads, open, otherThread, wait } = setUpParts();
  await open('slow', 'sender');
  await open('left', 'other');
  await wait(115);
  const cutOff = otherThread.expectPart('sender');
  await wait(300);
  cutOff();
  otherThread.expectPart('sender');
  await wait(115);
  expect([await received(uploads, 'slow'), await received(uploads, 'left')]).toEqual([3, undefined]);
  await wait(10);
  expect(await received(uploads, 'slow')).toBeUndefined();
});

it('does not replace an upload whose part is arriving', async () => {
  const { uploads, open, otherThread, wait } = setUpParts();
  lowerLimits(fileLimits, { openUploadsCountMax: 1 });
  await open('slow', 'account');
  otherThread.expectPart('account');
  await wait(20);
  await expect(open('more', 'account')).rejects.toMatchObject({ code: 'overloaded' });
  uploads.close();
});

it('makes room at the cost of the account with the most uploads', async () => {
  const { clock, uploads, open } = setUpParts();
  await open('oldest', 'modest');
  for (let index = 1; index < openUploadsCountMax; index++) await open(`${index}`, 'greedy');
  await expect(open('more', 'greedy')).rejects.toMatchObject({ code: 'overloaded' });
  await open('second', 'modest');
  clock.advance(fileLimits.uploadStalledMilliseconds);
  await settle();
  await uploads.append('2', 3, Uint8Array.of(4));
  await open('more', 'greedy');
  const left = await Promise.all(['oldest', '1', '2', '3', '4'].map((name) => received(uploads, name)));
  expect(left).toEqual([3, undefined, 4, undefined, 3]);
  uploads.close();
});
