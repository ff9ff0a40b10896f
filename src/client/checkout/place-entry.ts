// Creates files and symbolic links atomically: under a temporary name, then renamed into place. A name never refers to
// a partial file, and an existing link, FIFO or hard link is replaced instead of written through. `directory` is always
// the path of a `SafeDirectory`.

import { createHash } from 'node:crypto';
import {
  closeSync,
  constants,
  fchmodSync,
  fstatSync,
  futimesSync,
  lstatSync,
  openSync,
  readdirSync,
  renameSync,
  rmSync,
  type Stats,
  symlinkSync,
  writeSync,
} from 'node:fs';
import { CairnError } from '../../base/errors.js';
import { type FileStats, fileStats } from '../local/file-stats.js';
import { setTreeTime, treeTimeOf } from '../local/file-time.js';
import { temporaryName } from '../local/temporary-name.js';
import {
  creationMode,
  type FilePermissions,
  hasPermissions,
  inheritedMode,
  inheritPermissions,
  replacedFile,
  succeeds,
} from './file-permissions.js';
import { type EntryName, entryPath, errorName, SafeDirectory } from './safe-directory.js';

const { O_CREAT, O_EXCL, O_NOFOLLOW, O_NONBLOCK, O_RDONLY, O_WRONLY } = constants;
export const newFileFlags = O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW;

export interface FileAttributes extends FilePermissions {
  /** Unix time in milliseconds; undefined if the tree records no times. */
  readonly modifiedAt?: number | undefined;
}

/** A stamp that changes if the entry is changed or replaced; empty if there is no entry. */
export function stampOf(directory: string, name: string): string {
  const stats = lstatSync(entryPath(directory, name), { throwIfNoEntry: false });
  return stats === undefined ? '' : `${stats.ino} ${stats.size} ${stats.mtimeMs} ${stats.ctimeMs}`;
}

/** Like `stampOf`, but that of a directory also changes with anything below it. */
export function deepStampOf(directory: string, name: string): string {
  const path = entryPath(directory, name);
  const own = stampOf(directory, name);
  try {
    if (own === '' || !lstatSync(path).isDirectory()) return own;
    return readdirSync(path)
      .reduce((hash, child) => hash.update(deepStampOf(path, child)), createHash('sha256').update(own))
      .digest('hex');
  } catch (error) {
    if (errorName(error) !== 'EACCES' && errorName(error) !== 'ENAMETOOLONG') throw error;
    return own;
  }
}

/** `replaces` is the stamp of the entry that may be replaced; undefined to replace anything. Returns the result of `placedStats`. */
export function placeFile(
  directory: string,
  name: string,
  attributes: FileAttributes,
  bytes: Uint8Array,
  replaces?: string,
): FileStats | undefined {
  const temporary = temporaryName();
  const replaced = replaces === '' ? undefined : replacedFile(directory, name);
  const fd = openSync(entryPath(directory, temporary), newFileFlags, creationMode(attributes, replaced));
  try {
    let written: Stats;
    try {
      for (let at = 0; at < bytes.length;) at += writeSync(fd, bytes, at, bytes.length - at);
      written = stampWritten(fd, attributes);
      inheritPermissions(fd, attributes, replaced);
    } finally {
      closeSync(fd);
    }
    moveInto(directory, temporary, name, replaces);
    return placedStats(directory, name, written);
  } catch (error) {
    removeTemporary(directory, temporary);
    throw error;
  }
}

/** More than the resolution with which Node sets and reads times. */
const backdatingMilliseconds = 0.005;

/**
 * Call it after the last write. Sets the tree's time, or else moves the time back by microseconds, so that any later write
 * changes it, even within the same tick of the clock. Returns the attributes from before.
 */
export function stampWritten(fd: number, attributes: FileAttributes): Stats {
  const written = fstatSync(fd);
  if (attributes.modifiedAt !== undefined) setTime(fd, attributes);
  // A file system with coarse times would go back by a whole tick.
  else if (written.mtimeMs % 10 !== 0) {
    succeeds(() => futimesSync(fd, written.atimeMs / 1000, (written.mtimeMs - backdatingMilliseconds) / 1000));
  }
  return written;
}

/** The attributes of a file that was moved into place, if they prove that nothing has written to it since `stampWritten`. */
export function placedStats(directory: string, name: string, written: Stats): FileStats | undefined {
  const stats = lstatSync(entryPath(directory, name), { throwIfNoEntry: false });
  return stats?.ino === written.ino && stats.mtimeMs < written.mtimeMs ? fileStats(stats) : undefined;
}

/** Sets the modification time. Returns false on EPERM, which does not fail the file. */
function setTime(fd: number, { modifiedAt }: FileAttributes): boolean {
  try {
    if (modifiedAt !== undefined) setTreeTime(fd, modifiedAt);
    return true;
  } catch (error) {
    if (errorName(error) !== 'EPERM') throw error;
    return false;
  }
}

/** Whether the file's `mtimeMs` matches the time in the tree. */
export function hasTime(path: string, mtimeMs: number, { modifiedAt }: FileAttributes): boolean {
  return modifiedAt === undefined || treeTimeOf(path, mtimeMs) === modifiedAt;
}

export function placeSymlink(directory: string, name: string, target: string, replaces?: string): void {
  const temporary = temporaryName();
  symlinkSync(target, entryPath(directory, temporary));
  try {
    moveInto(directory, temporary, name, replaces);
  } catch (error) {
    removeTemporary(directory, temporary);
    throw error;
  }
}

/**
 * Renames the temporary entry into place, first deleting an entry that a rename cannot replace. Throws
 * `failed_precondition` if the existing entry no longer has the stamp `replaces`.
 */
export function moveInto(directory: string, temporary: string, name: string, replaces?: string): void {
  const from = entryPath(directory, temporary);
  const to = entryPath(directory, name);
  if (replaces !== undefined && deepStampOf(directory, name) !== replaces) {
    throw new CairnError('failed_precondition', 'it was modified during the checkout');
  }
  try {
    renameSync(from, to);
  } catch (error) {
    if (errorName(error) !== 'EISDIR' && errorName(error) !== 'ENOTDIR') throw error;
    removeEntry(directory, name);
    renameSync(from, to);
  }
}

export function removeTemporary(directory: string, temporary: string): void {
  rmSync(entryPath(directory, temporary), { force: true });
}

function removeEntry(directory: string, name: EntryName): void {
  const opened = SafeDirectory.open(directory);
  try {
    opened.remove(name);
  } finally {
    opened.release();
  }
}

/**
 * Corrects the mode and time of a file in place. Returns false if it is no longer a regular file, no longer has the
 * stamp `replaces`, or has hard links, which may be outside the directory and must not change.
 */
export function changeAttributes(
  directory: string,
  name: string,
  attributes: FileAttributes,
  replaces?: string,
): boolean {
  const path = entryPath(directory, name);
  let fd: number;
  try {
    fd = openSync(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK);
  } catch {
    return false;
  }
  try {
    const stats = fstatSync(fd);
    if (!stats.isFile() || stats.nlink !== 1) return false;
    if (replaces !== undefined && stampOf(directory, name) !== replaces) return false;
    if (!hasPermissions(stats.mode, attributes)) fchmodSync(fd, inheritedMode(attributes, stats.mode));
    return hasTime(path, stats.mtimeMs, attributes) || setTime(fd, attributes);
  } finally {
    closeSync(fd);
  }
}
