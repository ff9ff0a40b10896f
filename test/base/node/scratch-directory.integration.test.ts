import { mkdirSync, mkdtempSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest';
import { makeScratchDirectory } from '../../../src/base/node/scratch-directory.js';

let root: string;
const made: string[] = [];

beforeAll(() => {
  root = mkdtempSync(join(tmpdir(), 'cairn-scratch-'));
});
afterEach(() => {
  vi.unstubAllEnvs();
  for (const directory of made.splice(0)) rmSync(directory, { recursive: true });
});
afterAll(() => rmSync(root, { recursive: true }));

async function make(options?: Parameters<typeof makeScratchDirectory>[0]): Promise<string> {
  const directory = await makeScratchDirectory(options);
  made.push(directory);
  return directory;
}

it('is created in TMPDIR, accessible only to its owner', async () => {
  vi.stubEnv('TMPDIR', root);
  const directory = await make();
  expect(dirname(directory)).toBe(root);
  expect(statSync(directory).mode & 0o777).toBe(0o700);
});

it('falls back to /tmp if TMPDIR is missing or too long', async () => {
  vi.stubEnv('TMPDIR', join(root, 'gone'));
  expect(dirname(await make())).toBe('/tmp');
  const long = join(root, 'long'.repeat(30));
  mkdirSync(long);
  vi.stubEnv('TMPDIR', long);
  expect(dirname(await make({ pathBytesMax: 95 }))).toBe('/tmp');
  expect(dirname(await make())).toBe(long);
});

it('tries a preferred place first', async () => {
  vi.stubEnv('TMPDIR', '/tmp');
  expect(dirname(await make({ preferred: root }))).toBe(root);
  expect(dirname(await make({ preferred: join(root, 'gone') }))).toBe('/tmp');
});

it('fails with a helpful message if no location is usable', async () => {
  vi.stubEnv('TMPDIR', root);
  await expect(make({ pathBytesMax: 5 })).rejects.toThrow(/TMPDIR/);
});
