// An exclusive file lock, which the kernel releases when the process exits. It uses the add-on `fs-native-extensions`
// to lock the open file. If the add-on does not load, it falls back to LevelDB, which locks the file `LOCK` in its
// directory, here a symlink to the target. The two kinds of lock exclude each other, so processes may mix them.
// LevelDB's lock is per process and is lost when any descriptor of the file is closed, so only this module may open a
// locked file.

import { statSync } from 'node:fs';
import { rm, symlink } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { CairnError, errorCode } from '../../base/errors.js';
import { type LockAddon, loadLockAddon } from '../../base/node/lock-addon.js';
import { makeScratchDirectory } from '../../base/node/scratch-directory.js';
import { levelError } from '../leveldb/level-error.js';
import type { LockAttempt, OpenFile } from './file-system.js';

/** Longest description of the owner in a lock file. */
const lockOwnerTextBytesMax = 64;

/** Returns a function that unlocks the file, to be called before it is closed; undefined when another process has locked it. */
type TryLock = (file: OpenFile) => Promise<(() => Promise<void>) | undefined>;

let loaded: LockAddon | undefined | 'not loaded' = 'not loaded';

/** Implements `FileSystem.lock`. `open` must create the file if it does not exist. */
export async function lockFile(path: string, ownerText: string, open: () => Promise<OpenFile>): Promise<LockAttempt> {
  if (loaded === 'not loaded') loaded = loadLockAddon();
  return loaded === undefined ? lockForProcess(path, ownerText, open) : attempt(ownerText, open, lockOpenFile(loaded));
}

async function attempt(ownerText: string, open: () => Promise<OpenFile>, tryLock: TryLock): Promise<LockAttempt> {
  const file = await open();
  try {
    const unlock = await tryLock(file);
    if (unlock !== undefined) {
      await writeOwnerText(file, ownerText);
      const release = () =>
        writeOwnerText(file, '')
          .then(unlock)
          .finally(() => file.close());
      return { release, isAtPath: async () => (await file.isAtPath?.()) ?? true };
    }
    const heldBy = await readOwnerText(file);
    await file.close();
    return { heldBy };
  } catch (error) {
    await file.close();
    throw error;
  }
}

function lockOpenFile({ tryLock }: LockAddon): TryLock {
  return async ({ fd, path }) => {
    try {
      return tryLock(fd) ? async () => {} : undefined;
    } catch (cause) {
      throw new CairnError('storage', `locking ${path}: ${(cause as Error).message}`, { cause });
    }
  };
}

/** The owner text of each file that this process has locked through LevelDB. */
const ownerTexts = new Map<string, string>();

async function lockForProcess(path: string, ownerText: string, open: () => Promise<OpenFile>): Promise<LockAttempt> {
  const { dev, ino } = statSync(dirname(path));
  const name = `${dev}:${ino}/${basename(path)}`;
  const heldBy = ownerTexts.get(name);
  if (heldBy !== undefined) return { heldBy };
  ownerTexts.set(name, ownerText);
  let lock: LockAttempt | undefined;
  try {
    lock = await attempt(ownerText, open, lockThroughLevel);
  } finally {
    if (lock === undefined || 'heldBy' in lock) ownerTexts.delete(name);
  }
  if ('heldBy' in lock) return lock;
  const { release } = lock;
  return { ...lock, release: () => release().finally(() => ownerTexts.delete(name)) };
}

const lockThroughLevel: TryLock = async ({ path }) => {
  const { Level } = await import('level');
  const directory = await makeScratchDirectory({ lastResort: dirname(path) });
  let db: { close(): Promise<void> } | undefined;
  try {
    await symlink(resolve(path), join(directory, 'LOCK'));
    // Only after the symlink exists: a new database opens itself, and would create its own lock file.
    const level = new Level(directory);
    db = level;
    await level.open();
    return () => level.close();
  } catch (error) {
    await db?.close();
    const failure = levelError(error, `the lock ${path}`);
    if (errorCode(failure) === 'unavailable') return undefined;
    throw failure;
  } finally {
    // The database has opened its files, and no longer needs the directory.
    await rm(directory, { recursive: true, force: true });
  }
};

/** Best effort: the text is only informational. It may be missing on a full disk, or stale after a crash. */
async function writeOwnerText(file: OpenFile, ownerText: string): Promise<void> {
  try {
    await file.truncate(0);
    await file.write([new TextEncoder().encode(ownerText)], 0);
  } catch (error) {
    if (!(error instanceof CairnError)) throw error;
  }
}

async function readOwnerText(file: OpenFile): Promise<string> {
  const bytes = new Uint8Array(lockOwnerTextBytesMax);
  return Buffer.from(bytes.buffer, 0, await file.read(bytes, 0)).toString('latin1');
}
