import fs from 'node:fs';
import { mkdtemp, rm, unlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Level } from 'level';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { levelError } from '../../../src/lib/leveldb/level-error.js';

let directory: string;

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'cairn-level-error-'));
});
afterEach(async () => {
  vi.restoreAllMocks();
  await rm(directory, { recursive: true });
});

const codeOf = (error: unknown) => levelError(error, 'the database').code;

function systemError(code: string): Error {
  return Object.assign(new Error(`${code}: in some words`), { code, syscall: 'open' });
}

describe('a LevelDB error', () => {
  it.each([
    // The texts of glibc, musl and macOS for EIO and EACCES, and an unknown one.
    'Input/output error',
    'I/O error',
    'Permission denied',
    'Zugriff verweigert',
  ])('with the text "%s" is a system error, not corruption', (words) => {
    expect(codeOf(new Error(`IO error: ${directory}/000012.log: ${words}`))).toBe('storage');
    expect(codeOf(new Error(`IO error: ${directory}/MANIFEST-000002: ${words}`))).toBe('storage');
    expect(fs.readdirSync(directory)).toEqual([]);
  });

  it.each(['Too many open files', 'Too many open files in system', 'No file descriptors available'])(
    'with the text "%s" is a lack of descriptors, not a failure of the disk',
    (words) => {
      const error = levelError(new Error(`IO error: ${directory}/000012.ldb: ${words}`), 'the database');
      expect([error.code, error.reason]).toEqual(['overloaded', undefined]);
    },
  );

  it.each([
    { system: 'ENOSPC', code: 'no_space' },
    { system: 'EDQUOT', code: 'no_space' },
    { system: 'EIO', code: 'storage' },
  ])('is $code if a trial write fails with $system', ({ system, code }) => {
    vi.spyOn(fs, 'writeFileSync').mockImplementation(() => {
      throw systemError(system);
    });
    expect(codeOf(new Error(`IO error: ${directory}/000012.ldb: whatever words`))).toBe(code);
  });

  it('is corruption if a file is missing or invalid', async () => {
    const open = async () => {
      const db = new Level(directory);
      await db.open().finally(() => db.close());
    };
    const failure = () => open().then(() => 'no error', codeOf);
    await open();
    const manifest = fs.readdirSync(directory).find((name) => name.startsWith('MANIFEST-'))!;
    await writeFile(join(directory, manifest), '');
    expect(await failure()).toBe('corrupt');
    await unlink(join(directory, manifest));
    expect(await failure()).toBe('corrupt');
    for (const current of ['MANI/EST-000002\n', 'MANI\0EST-000002\n', '\0', 'MANIFEST-000002: none\n']) {
      await writeFile(join(directory, 'CURRENT'), current);
      expect(await failure(), current).toBe('corrupt');
    }
  });
});

it.each([
  { system: 'ENOSPC', code: 'no_space' },
  { system: 'EMFILE', code: 'overloaded' },
  { system: 'EROFS', code: 'storage' },
])('a Node system error maps by its code: $system is $code', ({ system, code }) => {
  expect(codeOf(systemError(system))).toBe(code);
});
