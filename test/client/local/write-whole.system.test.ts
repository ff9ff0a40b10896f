// What `writeWhole` does to files of other owners. Only root can set that up.

import { chmodSync, chownSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { writeWhole } from '../../../src/client/local/write-whole.js';
import { describeWith } from '../../support/runner/shared.js';

let directory: string;
const path = (name: string) => join(directory, name);
const read = (name: string) => readFileSync(path(name), 'utf8');
const modeOf = (name: string) => statSync(path(name)).mode & 0o7777;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'cairn-write-whole-'));
});

afterEach(() => rmSync(directory, { recursive: true }));

async function writeNew(file: FileHandle): Promise<void> {
  await file.writeFile('new');
  await file.close();
}

describeWith('writeWhole as root', 'root', process.getuid?.() === 0 || undefined, () => {
  it('keeps the owner of a file', async () => {
    writeFileSync(path('file'), 'old', { mode: 0o600 });
    chownSync(path('file'), 12345, 12346);
    await writeWhole(path('file'), writeNew);
    expect(statSync(path('file'))).toMatchObject({ uid: 12345, gid: 12346 });
    expect(modeOf('file')).toBe(0o600);
  });

  it('overwrites in place if it cannot preserve the owner', async () => {
    chmodSync(directory, 0o777);
    writeFileSync(path('file'), 'older and longer', { mode: 0o600 });
    chownSync(path('file'), 12345, 12346);
    chmodSync(path('file'), 0o666);
    process.seteuid!(65534);
    try {
      await writeWhole(path('file'), writeNew);
    } finally {
      process.seteuid!(0);
    }
    expect(read('file')).toBe('new');
    expect(statSync(path('file'))).toMatchObject({ uid: 12345, gid: 12346 });
    expect(modeOf('file')).toBe(0o666);
    expect(readdirSync(directory)).toEqual(['file']);
  });
});
