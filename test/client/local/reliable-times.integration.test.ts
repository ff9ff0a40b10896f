import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { FileStats } from '../../../src/client/local/file-stats.js';
import { ReliableTimes, writeDelay } from '../../../src/client/local/reliable-times.js';

const startedAt = 1_700_000_000_000;
const second = 1000;
let directory: string;

beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'cairn-times-'));
});

afterAll(() => rmSync(directory, { recursive: true, force: true }));

function stats(changes: Partial<FileStats>): FileStats {
  const old = startedAt - 1000 * second + 0.25;
  return { size: 3, mtime: old, ctime: old, inode: 1, device: 5, executable: false, readonly: false, ...changes };
}

describe('ReliableTimes', () => {
  const cases: readonly { name: string; changes: Partial<FileStats>; delay?: number; want: boolean }[] = [
    { name: 'old', changes: {}, want: true },
    { name: 'same time', changes: { mtime: startedAt, ctime: startedAt }, want: false },
    { name: 'later', changes: { ctime: startedAt + second }, want: false },
    { name: 'later by mtime alone', changes: { mtime: startedAt + second + 0.5 }, want: false },
    { name: 'within a tick before', changes: { ctime: startedAt - 50.25 }, want: false },
    { name: 'before any tick', changes: { ctime: startedAt - 150.25 }, want: true },
    { name: 'whole seconds', changes: { ctime: startedAt - second }, want: false },
    { name: 'whole seconds, long ago', changes: { ctime: startedAt - 3 * second }, want: true },
    { name: 'within the delay', changes: { mtime: startedAt - 59 * second }, delay: 60 * second, want: false },
    { name: 'before the delay', changes: { mtime: startedAt - 61 * second }, delay: 60 * second, want: true },
    { name: 'never', changes: {}, delay: Number.POSITIVE_INFINITY, want: false },
  ];
  it.each(cases)('$name: $want', ({ changes, delay = 0, want }) => {
    const times = new ReliableTimes({ now: () => startedAt }, () => delay);
    expect(times.has(stats(changes), directory)).toBe(want);
  });

  it('uses a delay longer than the writeback delay of the kernel', () => {
    const delay = writeDelay(directory);
    expect(delay).toBeGreaterThanOrEqual(second);
    if (process.platform === 'linux') {
      const age = Number(readFileSync('/proc/sys/vm/dirty_expire_centisecs', 'utf8'));
      expect(delay).toBeGreaterThan(10 * age);
    }
  });
});

it.runIf(process.platform === 'linux')('trusts no time on a file system that it cannot identify', () => {
  expect(writeDelay('/absent/file')).toBe(Number.POSITIVE_INFINITY);
});
