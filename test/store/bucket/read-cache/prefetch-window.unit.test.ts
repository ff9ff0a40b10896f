import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { CairnError } from '../../../../src/base/errors.js';
import { bucketLimits } from '../../../../src/base/limits/bucket.js';
import type { ObjectStore } from '../../../../src/lib/object-store/object-store.js';
import { ObjectCache, prefetchConcurrencyMax } from '../../../../src/store/bucket/read-cache/object-cache.js';
import {
  PrefetchWindow,
  prefetchPinnedMilliseconds,
  prefetchSpanBytes,
  prefetchSpansCount,
  prefetchWindowBytes,
} from '../../../../src/store/bucket/read-cache/prefetch-window.js';
import { FaultFileSystem } from '../../../support/disk/fault-file-system.js';
import { ManualClock } from '../../../support/time/manual-clock.js';

const mib = 2 ** 20;
const objectBytes = 1024 * mib;
const zeros = new Uint8Array(prefetchSpanBytes.most);
/** The requests in flight. Each ends when the test says so, or is canceled. */
const pending = new Set<{ readonly bytes: number; end(error?: CairnError): void }>();
let requestedBytes: number;
let cache: ObjectCache;
let clock: ManualClock;
let windows: PrefetchWindow[];

const get: ObjectStore['get'] = (_name, range, { signal } = {}) =>
  new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const request = {
      bytes: range!.end - range!.start,
      end(error?: CairnError) {
        pending.delete(request);
        if (error) reject(error);
        else resolve(zeros.subarray(0, request.bytes));
      },
    };
    pending.add(request);
    requestedBytes += request.bytes;
    signal?.addEventListener('abort', () => request.end(new CairnError('canceled', 'canceled')));
  });

async function respond(error?: CairnError): Promise<void> {
  for (await nextTurn(); pending.size > 0; await nextTurn()) for (const request of [...pending]) request.end(error);
}

async function begin(name: string): Promise<PrefetchWindow> {
  const window = new PrefetchWindow({ cache, clock }, { start: 0, end: objectBytes }, async ({ start, end }, fetch) =>
    fetch({ name, objectBytes, start, end }),
  );
  windows.push(window);
  await window.advance({ start: 0, end: 1 });
  await nextTurn();
  return window;
}

const readByte = (name: string, at = 0) => cache.fileOf(name, objectBytes).read(new Uint8Array(1), at);

beforeEach(async () => {
  [requestedBytes, clock, windows] = [0, new ManualClock(), []];
  cache = await ObjectCache.open({ objects: { get }, fs: new FaultFileSystem(), path: '/cache', bytesMax: 0 });
});

afterEach(async () => {
  for (const window of windows) window.close();
  await respond();
  await cache.close();
  expect(cache.prefetchFreeBytes).toBe(bucketLimits.prefetchBytesMax);
});

it.each([
  { reader: 'waits for the bucket', isFast: true, windowBytes: prefetchWindowBytes.most },
  { reader: 'is slower than the bucket', isFast: false, windowBytes: 2 * prefetchWindowBytes.first },
])('sizes the window for a reader that $reader', async ({ isFast, windowBytes }) => {
  const window = await begin('a');
  for (let start = 0; start <= 100 * mib; start += mib) {
    await window.advance({ start, end: start + mib });
    const isWaiting = (await Promise.race([readByte('a', start), nextTurn()])) === undefined;
    if (isWaiting || !isFast) await respond();
  }
  await respond();
  expect(requestedBytes - 100 * mib).toBeGreaterThanOrEqual(windowBytes);
  expect(requestedBytes - 100 * mib).toBeLessThan(windowBytes * (1 + 1 / prefetchSpansCount));
});

it('cancels the requests that no other reader needs', async () => {
  const [one, two] = [await begin('a'), await begin('a')];
  one.close();
  expect(pending.size).toBe(4);
  const reading = readByte('a');
  two.close();
  expect(pending.size).toBe(1);
  const later = readByte('a', mib);
  await respond();
  expect([await reading, await later]).toEqual([1, 1]);
});

it('bounds the memory and requests of all readers, and frees the memory of those that stall', async () => {
  for (let i = 0; i < 100; i++) await begin(`${i}`);
  expect(pending.size).toBe(prefetchConcurrencyMax);
  expect(cache.prefetch({ name: 'more', objectBytes, start: 0, end: 1 })).toEqual([]);
  await respond();
  expect(requestedBytes).toBe(bucketLimits.prefetchBytesMax);
  clock.advance(prefetchPinnedMilliseconds);
  expect(cache.prefetchFreeBytes).toBe(bucketLimits.prefetchBytesMax);
});

it('does not fail a read because an earlier prefetch failed', async () => {
  await begin('a');
  await respond(new CairnError('unavailable', 'no response'));
  expect((await Promise.all([readByte('a'), respond()]))[0]).toBe(1);
});
