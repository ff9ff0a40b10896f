// Tests this process's locks against processes with and without the add-on. dist/ must be built.

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { LockAttempt } from '../../../src/lib/log/file-system.js';
import { nodeFileSystem } from '../../../src/lib/log/node-file-system.js';
import { projectRoot } from '../../support/runner/project-root.js';

let path: string;
const children: ChildProcess[] = [];

beforeEach(() => {
  path = join(mkdtempSync(join(tmpdir(), 'cairn-lock-')), 'LOCK');
});

afterEach(() => {
  for (const child of children.splice(0)) child.kill('SIGKILL');
  rmSync(join(path, '..'), { recursive: true });
});

const module = pathToFileURL(join(projectRoot, 'dist/lib/log/node-file-system.js')).href;
const script = `
  const { dlopen } = process;
  process.dlopen = (into, file, ...flags) => {
    if (process.argv[2] === 'without' && file.includes('fs-native-extensions')) throw new Error('no build for this system');
    return dlopen.call(process, into, file, ...flags);
  };
  process.on('message', async () => {
    const { nodeFileSystem } = await import(${JSON.stringify(module)});
    const attempt = await nodeFileSystem.lock(process.argv[1], 'a child');
    process.send('heldBy' in attempt ? attempt.heldBy : 'locked');
  });`;

/** A process with or without the add-on. It responds to each call with the lock's holder. */
function startProcess(addon: 'with' | 'without') {
  const child = spawn(process.execPath, ['-e', script, path, addon], {
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
  });
  children.push(child);
  return {
    async tryLock(): Promise<unknown> {
      child.send('lock');
      const ended = once(child, 'exit').then(([code]) => Promise.reject(new Error(`the process ended with ${code}`)));
      // Most are killed after they respond.
      ended.catch(() => {});
      return (await Promise.race([once(child, 'message'), ended]))[0];
    },
    async kill() {
      child.kill('SIGKILL');
      await once(child, 'exit');
    },
  };
}

async function locked(): Promise<Extract<LockAttempt, { release: unknown }>> {
  const attempt = await nodeFileSystem.lock(path, 'the test');
  if ('heldBy' in attempt) throw new Error(`held by ${attempt.heldBy}`);
  return attempt;
}

describe('a lock', () => {
  it('has one holder, which is named until it is released', async () => {
    const held = await locked();
    expect(await nodeFileSystem.lock(path, 'another')).toEqual({ heldBy: 'the test' });
    await held.release();
    expect(readFileSync(path, 'utf8')).toBe('');
    await (await locked()).release();
  });

  it.each(['with', 'without'] as const)(
    'excludes, and is excluded by, processes %s the add-on until they exit',
    async (addon) => {
      const held = await locked();
      const child = startProcess(addon);
      expect(await child.tryLock()).toBe('the test');
      await held.release();
      expect(await child.tryLock()).toBe('locked');
      // A second attempt by the holder does not lose the lock.
      expect(await child.tryLock()).toBe('a child');
      expect(await nodeFileSystem.lock(path, 'the test')).toEqual({ heldBy: 'a child' });
      expect(await startProcess('without').tryLock()).toBe('a child');
      await child.kill();
      await (await locked()).release();
    },
  );
});
