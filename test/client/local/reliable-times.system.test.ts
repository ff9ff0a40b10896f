// The timestamps of a memory-mapped file are reliable only after writeback.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { sameStats, statFile } from '../../../src/client/local/file-stats.js';
import { ReliableTimes, writeDelay } from '../../../src/client/local/reliable-times.js';
import { describeWith } from '../../support/runner/shared.js';

const second = 1000;
let directory: string;

beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'cairn-times-'));
});

afterAll(() => rmSync(directory, { recursive: true, force: true }));

const python = ['/usr/bin/python3', '/usr/local/bin/python3'].find(existsSync);
const hasDisk = process.platform === 'linux' && writeDelay(tmpdir()) < Number.POSITIVE_INFINITY;
const needs = 'python3 on Linux, with temporary files on a disk,';

describeWith('a file mapped into memory', needs, hasDisk ? python : undefined, (program) => {
  it('updates its timestamps again after writeback', async () => {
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
      return statFile(path);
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
