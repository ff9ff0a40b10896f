// A split responds in bounded time, however long the conversion takes.

import { expect, it, onTestFinished, vi } from 'vitest';
import { toDigest } from '../../src/base/digest.js';
import { hashBytes } from '../../src/lib/blake3/hasher.js';
import { awaitedSplitBytesMax, pendingSplitsCountMax, Splits, splitMillisecondsMax } from '../../src/savings/splits.js';
import { TurnClock } from '../support/time/turn-clock.js';

const digestOf = (number: number, size: number) => toDigest(hashBytes(Uint8Array.of(number)), size);
const manifest = { root: digestOf(0, 1).hash, bytes: 1, chunkCount: 2 };
const largeBytes = awaitedSplitBytesMax + 1;

function start() {
  const clock = new TurnClock(20);
  onTestFinished(() => clock.stop());
  const conversion = Promise.withResolvers<void>();
  let isConverted = false;
  const convert = vi.fn(async () => {
    await conversion.promise;
    isConverted = true;
  });
  const find = async () => (isConverted ? manifest : undefined);
  return { clock, conversion, convert, splits: new Splits({ clock, find, convert, onFailed: () => {} }) };
}

it.each([
  { size: awaitedSplitBytesMax, waits: true },
  { size: largeBytes, waits: false },
])('responds without a slow conversion of $size bytes, which continues once', async ({ size, waits }) => {
  const { clock, conversion, convert, splits } = start();
  const split = () => splits.split(digestOf(1, size));
  const began = clock.monotonic();
  expect(await Promise.all([split(), split()])).toEqual([undefined, undefined]);
  expect(clock.monotonic() - began >= splitMillisecondsMax).toBe(waits);
  conversion.resolve();
  await splits.settled();
  expect(await split()).toBe(manifest);
  expect(convert).toHaveBeenCalledOnce();
});

it('limits the pending conversions', async () => {
  const { conversion, convert, splits } = start();
  for (let number = 0; number <= pendingSplitsCountMax; number++) await splits.split(digestOf(number, largeBytes));
  conversion.resolve();
  await splits.settled();
  expect(convert).toHaveBeenCalledTimes(pendingSplitsCountMax);
});
