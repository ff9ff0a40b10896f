import { execFileSync } from 'node:child_process';
import { closeSync, fstatSync, mkdtempSync, openSync, rmSync, utimesSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { setTreeTime, treeTimeOf } from '../../../src/client/local/file-time.js';
import { fileTimes } from '../../../src/format/tree/tree-item.js';
import { itRandom } from '../../support/simulation/it-random.js';

let directory: string;
let path: string;
let fd: number;

beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'cairn-file-time-'));
  path = join(directory, 'file');
  fd = openSync(path, 'w');
});

afterAll(() => {
  closeSync(fd);
  rmSync(directory, { recursive: true, force: true });
});

const { first, last } = fileTimes;

describe('the time of a file', () => {
  itRandom('round-trips', 2000, (random) => {
    const [from, to] = random.pick([
      [first, last],
      [-2000, 2000],
      [1.7e12, 1.8e12],
    ] as const);
    const time = from + Math.floor(random.below(2 ** 32) * ((to - from) / 2 ** 32));
    setTreeTime(fd, time);
    expect(treeTimeOf(path, fstatSync(fd).mtimeMs)).toBe(time);
  });

  it.each([first, last])('may be %d', (time) => {
    setTreeTime(fd, time);
    expect(treeTimeOf(path, fstatSync(fd).mtimeMs)).toBe(time);
  });

  it('is exact for whole seconds, and preserves the access time', () => {
    utimesSync(path, 5, 6);
    setTreeTime(fd, 1_577_934_245_000);
    const { mtimeNs, atimeMs } = fstatSync(fd, { bigint: true });
    expect([mtimeNs, atimeMs]).toEqual([1_577_934_245_000_000_000n, 5000n]);
  });

  it.each([
    { seconds: '1577934245.678999', want: 1_577_934_245_678 },
    { seconds: '-0.000001', want: -1 },
    { seconds: '-1.0005', want: -1001 },
  ])('is $want where the system has $seconds', ({ seconds, want }) => {
    utimesSync(path, 0, seconds);
    expect(treeTimeOf(path, fstatSync(fd).mtimeMs)).toBe(want);
  });

  it.runIf(process.platform === 'linux')('is not rounded up by a double', () => {
    execFileSync('touch', ['-d', '2020-01-02T03:04:05.678999999Z', path]);
    expect(fstatSync(fd).mtimeMs).toBe(1_577_934_245_679);
    expect(treeTimeOf(path, fstatSync(fd).mtimeMs)).toBe(1_577_934_245_678);
  });
});
