import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  chownSync,
  copyFileSync,
  linkSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { writeWhole } from '../../../src/client/local/write-whole.js';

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

async function failMidway(file: FileHandle): Promise<void> {
  await file.writeFile('ne');
  await file.close();
  throw new Error('the connection broke');
}

describe('writeWhole', () => {
  it('creates a file with the default mode, even with a long name', async () => {
    const long = 'ä'.repeat(127);
    for (const name of ['file', long]) {
      await writeWhole(path(name), writeNew);
      expect(read(name)).toBe('new');
      expect(modeOf(name)).toBe(0o666 & ~process.umask());
    }
    expect(readdirSync(directory).sort()).toEqual(['file', long]);
  });

  it.each([0o600, 0o640, 0o755])('keeps the mode %o of an existing file', async (mode) => {
    writeFileSync(path('file'), 'old');
    chmodSync(path('file'), mode);
    await writeWhole(path('file'), async (file, temporary) => {
      expect(statSync(temporary).mode & 0o077).toBe(0);
      await writeNew(file);
    });
    expect(read('file')).toBe('new');
    expect(modeOf('file')).toBe(mode);
  });

  it('writes through symlinks, including dangling ones', async () => {
    mkdirSync(path('folder'));
    symlinkSync('folder', path('way'));
    symlinkSync('way/link', path('first'));
    symlinkSync('../real', path('folder/link'));
    for (const content of ['absent', 'old']) {
      if (content === 'old') writeFileSync(path('real'), content);
      await writeWhole(path('first'), writeNew);
      expect(read('real')).toBe('new');
      expect(lstatSync(path('first')).isSymbolicLink()).toBe(true);
      expect(lstatSync(path('folder/link')).isSymbolicLink()).toBe(true);
    }
    symlinkSync('circle', path('circle'));
    await expect(writeWhole(path('circle'), writeNew)).rejects.toMatchObject({ code: 'failed_precondition' });
  });

  it('preserves hard links', async () => {
    writeFileSync(path('file'), 'older and longer');
    linkSync(path('file'), path('other'));
    await writeWhole(path('file'), writeNew);
    expect([read('file'), read('other')]).toEqual(['new', 'new']);
    expect(readdirSync(directory)).toEqual(['file', 'other']);
  });

  it('replaces a running executable', async () => {
    copyFileSync('/bin/cat', path('cat'));
    chmodSync(path('cat'), 0o755);
    const running = spawn(path('cat'));
    try {
      await once(running, 'spawn');
      await writeWhole(path('cat'), writeNew);
    } finally {
      running.stdin.end();
      await once(running, 'close');
    }
    expect(read('cat')).toBe('new');
    expect(modeOf('cat')).toBe(0o755);
  });

  it('leaves everything as it was when the work fails', async () => {
    writeFileSync(path('file'), 'old');
    linkSync(path('file'), path('other'));
    for (const name of ['file', 'none']) await expect(writeWhole(path(name), failMidway)).rejects.toThrow('broke');
    expect(read('file')).toBe('old');
    expect(readdirSync(directory)).toEqual(['file', 'other']);
  });

  it('reports why a path is not writable', async () => {
    for (const name of ['.', 'none/file']) {
      await expect(writeWhole(path(name), writeNew)).rejects.toMatchObject({ code: 'failed_precondition' });
    }
  });
});

describe('writeWhole with a content id', () => {
  it.each([symlinkSync, linkSync])('does not write through a link at the resumable name (%#)', async (link) => {
    writeFileSync(path('other'), 'other');
    link(path('other'), path('file.cairn-id.part'));
    await writeWhole(path('file'), writeNew, 'id');
    expect(['file', 'other'].map((name) => readFileSync(path(name), 'utf8'))).toEqual(['new', 'other']);
  });

  it('does not continue a file that is more readable than the target', async () => {
    writeFileSync(path('file'), 'old', { mode: 0o600 });
    writeFileSync(path('file.cairn-id.part'), 'earlier bytes');
    chmodSync(path('file.cairn-id.part'), 0o644);
    await writeWhole(path('file'), writeNew, 'id');
    expect(readFileSync(path('file'), 'utf8')).toBe('new');
    expect(readdirSync(path('.'))).toEqual(['file']);
  });
});

describe('writeWhole without the rights of root', () => {
  const isRoot = process.getuid?.() === 0;

  beforeEach(() => {
    if (!isRoot) return;
    chownSync(directory, 65534, 65534);
    process.seteuid!(65534);
  });

  // Restore the user first: if the removal failed, later test files in this process would run unprivileged.
  afterEach(() => {
    if (isRoot) process.seteuid!(0);
  });

  it('overwrites in place in a read-only directory', async () => {
    writeFileSync(path('file'), 'older and longer');
    chmodSync(directory, 0o555);
    await writeWhole(path('file'), writeNew);
    expect(read('file')).toBe('new');
    await expect(writeWhole(path('none'), writeNew)).rejects.toMatchObject({ code: 'failed_precondition' });
    chmodSync(directory, 0o755);
  });

  it('rejects a read-only file before doing any work', async () => {
    writeFileSync(path('file'), 'old', { mode: 0o444 });
    let isBegun = false;
    const work = async (file: FileHandle) => {
      isBegun = true;
      await writeNew(file);
    };
    await expect(writeWhole(path('file'), work)).rejects.toMatchObject({ code: 'failed_precondition' });
    expect({ isBegun, content: read('file') }).toEqual({ isBegun: false, content: 'old' });
  });
});
