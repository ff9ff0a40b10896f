// Whose times are reliable, and that a mapped file is not among them too early.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type FileStats, lookAt, sameStats } from '../../../src/cli/sync/file-stats.js';
import { ReliableTimes, writeDelay } from '../../../src/cli/sync/reliable-times.js';
import { describeWith } from '../../support/shared.js';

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

  it('knows a delay of this machine that is longer than the system waits before it writes', () => {
    const delay = writeDelay(directory);
    expect(delay).toBeGreaterThanOrEqual(second);
    if (process.platform === 'linux') {
      const age = Number(readFileSync('/proc/sys/vm/dirty_expire_centisecs', 'utf8'));
      expect(delay).toBeGreaterThan(10 * age);
    }
  });
});

const python = ['/usr/bin/python3', '/usr/local/bin/python3'].find(existsSync);
const hasDisk = process.platform === 'linux' && writeDelay(tmpdir()) < Number.POSITIVE_INFINITY;
const needs = 'python3 on Linux, with temporary files on a disk,';

describeWith('a file mapped into memory', needs, hasDisk ? python : undefined, (program) => {
  it('shows changes again once it was written out', async () => {
    const path = join(directory, 'mapped');
    writeFileSync(path, Buffer.alloc(65_536));
    const script = `
import mmap, sys
file = open(${JSON.stringify(path)}, 'r+b')
pages = mmap.mmap(file.fileno(), 0)
for line in sys.stdin:
    pages[:len(line)] = line.encode()
    print('done', flush=True)`;
    const database = spawn(program, ['-c', script]);
    const write = async (text: string) => {
      await sleep(20);
      database.stdin.write(`${text}\n`);
      await once(database.stdout, 'data');
      return lookAt(path);
    };
    try {
      const first = await write('one');
      expect(sameStats(await write('two'), first)).toBe(true);
      const times = new ReliableTimes({ now: () => Date.now() + 5 * second });
      expect(times.has(first, path)).toBe(false);
      const isWrittenOut = () => times.writeOut(directory).then(() => times.has(first, path));
      await expect.poll(isWrittenOut).toBe(true);
      expect(sameStats(await write('three'), first)).toBe(false);
    } finally {
      database.stdin.end();
      await once(database, 'exit');
    }
  });
});
