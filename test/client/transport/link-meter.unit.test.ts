import { beforeEach, expect, it } from 'vitest';
import { LinkMeter } from '../../../src/client/transport/link-meter.js';

const kib = 1024;
const mib = 1024 * kib;
let idle: number;
let meter: LinkMeter;
beforeEach(() => {
  idle = 0;
  meter = new LinkMeter(() => idle);
});

/** Moves the bytes in pieces of 64 KiB, waiting for each as on a link of that speed. */
function transfer(bytes: number, megabitsPerSecond: number): void {
  for (let moved = 0; moved < bytes; moved += 64 * kib) {
    meter.beginWait();
    idle += (64 * kib * 8) / (1000 * megabitsPerSecond);
    meter.moved(64 * kib);
    meter.endWait();
  }
}

it.each([
  { megabits: 10, bytes: 256 * kib, isSlow: true },
  { megabits: 100, bytes: 512 * kib, isSlow: true },
  { megabits: 1000, bytes: 64 * mib, isSlow: false },
])('decides on $megabits Mbit/s after $bytes bytes', ({ megabits, bytes, isSlow }) => {
  transfer(bytes, megabits);
  expect([meter.isSlow, meter.isFast, meter.isProbing]).toEqual([isSlow, !isSlow, false]);
});

it.each([
  { milliseconds: 5, burstBytes: 2 * mib, isProbing: true },
  { milliseconds: 60, burstBytes: 17 * mib, isProbing: false },
  { milliseconds: 60, burstBytes: 24 * mib, isProbing: true },
])('probes again after $burstBytes fast bytes at $milliseconds ms: $isProbing', (given) => {
  meter.beginWait();
  while (meter.isProbing) {
    idle += given.milliseconds;
    meter.moved(128 * kib, true);
  }
  transfer(given.burstBytes, 10_000);
  expect(meter.isProbing).toBe(given.isProbing);
});

it('does not take the pauses of a server for a slow link', () => {
  for (let round = 0; round < 20; round++) {
    transfer(3 * 64 * kib, 1);
    transfer(mib, 10_000);
  }
  expect(meter.isSlow).toBe(false);
});

it('does not count the time in which no transfer waits', () => {
  for (let round = 0; round < 100; round++) {
    idle += 1000;
    transfer(64 * kib, 10_000);
  }
  expect(meter.isFast).toBe(true);
});

it('needs more evidence to call a link slow that has been fast', () => {
  transfer(2 * mib, 10_000);
  transfer(mib, 100);
  expect([meter.isSlow, meter.isFast]).toEqual([false, false]);
  transfer(2 * mib, 100);
  expect(meter.isSlow).toBe(true);
});

it('probes a slow link again before it calls it fast, each time later', () => {
  transfer(mib, 100);
  transfer(2 * mib, 10_000);
  expect([meter.isSlow, meter.isProbing]).toEqual([true, true]);
  transfer(mib, 100);
  transfer(3 * mib, 10_000);
  expect([meter.isSlow, meter.isProbing]).toEqual([true, false]);
  transfer(2 * mib, 10_000);
  expect(meter.isFast).toBe(true);
});

it('takes a whole transfer as several samples', () => {
  meter.transferred(512 * kib, 42);
  expect(meter.isSlow).toBe(true);
  meter.transferred(8 * mib, 5);
  expect([meter.isSlow, meter.isProbing]).toEqual([true, true]);
  meter.transferred(mib, 5);
  expect(meter.isFast).toBe(true);
});
