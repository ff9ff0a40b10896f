// Logging to a disk that is temporarily full. The test injects the write errors.

import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { createLogger, logHeldBytesMax } from '../../../src/server/config/logger.js';

let directory: string;
let fd: number;
let tryAgain: () => void;

const clock = {
  after: (_milliseconds: number, callback: () => void) => {
    tryAgain = callback;
    return () => {};
  },
};

beforeEach(() => {
  directory = fs.mkdtempSync(join(tmpdir(), 'cairn-logger-'));
  fd = fs.openSync(join(directory, 'log'), 'a');
});
afterEach(() => {
  vi.restoreAllMocks();
  fs.closeSync(fd);
  fs.rmSync(directory, { recursive: true });
});

function lines(): Record<string, unknown>[] {
  const text = fs.readFileSync(join(directory, 'log'), 'utf8');
  return text
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line));
}

it.each(['ENOSPC', 'EPIPE', 'EAGAIN'])(
  'resumes after %s, with the buffered lines and the number of dropped ones',
  async (code) => {
    const logger = createLogger('info', fd, clock);
    logger.info('before');
    const failing = vi.spyOn(fs, 'writeSync').mockImplementation(() => {
      throw Object.assign(new Error(code), { code });
    });
    const long = 'x'.repeat(logHeldBytesMax / 20);
    const count = 200;
    for (let i = 0; i < count; i++) logger.info(i < 100 ? { i, long } : { i }, 'meanwhile');
    // The result of an earlier write is reported only now.
    await new Promise(setImmediate);
    tryAgain();
    failing.mockRestore();
    expect(lines()).toHaveLength(1);
    tryAgain();
    await expect.poll(() => lines().at(-1)).toHaveProperty('lines');
    logger.info('after');
    const held = lines().filter(({ msg }) => msg === 'meanwhile');
    expect(held[0]).toMatchObject({ i: 0 });
    expect(held.length).toBeGreaterThan(10);
    expect(lines().at(-2)).toMatchObject({ lines: count - held.length });
    expect(lines().at(-1)).toMatchObject({ msg: 'after' });
  },
);
