import { execFileSync, spawn } from 'node:child_process';
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Writable } from 'node:stream';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { isStandardOutput, openOutput } from '../../../src/cli/terminal/open-output.js';

let directory: string;
const path = (name: string) => join(directory, name);
const open = (name: string, signal = new AbortController().signal) => openOutput(name, { clock: systemClock, signal });

beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'cairn-open-output-'));
  execFileSync('mkfifo', [path('pipe')]);
  writeFileSync(path('file'), 'old');
});

afterAll(() => rmSync(directory, { recursive: true }));

const written = (stream: Writable | undefined, text: string) =>
  new Promise<void>((resolve, reject) => stream!.write(text, (error) => (error ? reject(error) : resolve())));

it('returns undefined for regular files, and rejects a directory', async () => {
  expect(await open(path('file'))).toBeUndefined();
  expect(await open(path('none'))).toBeUndefined();
  await expect(open(directory)).rejects.toMatchObject({ code: 'failed_precondition' });
});

it('waits for the reader of a FIFO, and can be aborted', async () => {
  const stopped = new AbortController();
  const waiting = open(path('pipe'), stopped.signal);
  stopped.abort();
  await expect(waiting).rejects.toMatchObject({ code: 'canceled' });
  const opened = open(path('pipe'));
  const reader = spawn('cat', [path('pipe')]);
  let read = '';
  reader.stdout.on('data', (bytes) => {
    read += bytes;
  });
  const stream = await opened;
  await written(stream, 'bytes');
  stream!.end();
  await new Promise((resolve) => reader.on('close', resolve));
  expect(read).toBe('bytes');
});

it('continues at the offset of an open descriptor', async () => {
  const descriptor = openSync(path('log'), 'w');
  writeSync(descriptor, 'before ');
  await written(await open(`/dev/fd/${descriptor}`), 'between ');
  writeSync(descriptor, 'after');
  closeSync(descriptor);
  expect(readFileSync(path('log'), 'utf8')).toBe('before between after');
  await expect(open('/dev/fd/999999')).rejects.toMatchObject({ code: 'failed_precondition' });
});

it('recognizes the paths of standard output', () => {
  const names = ['-', '/dev/stdout', '/dev/fd/1', '/proc/self/fd/1', './-', '/dev/fd/10', '/dev/stderr'];
  expect(names.filter(isStandardOutput)).toEqual(names.slice(0, 4));
});
