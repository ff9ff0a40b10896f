// File operations of checkout and verify, run in batches on worker threads, where synchronous calls are fastest.
// Directories are passed as `SafeDirectory` paths, which the main thread must keep open during the task.

import { closeSync, constants, fstatSync, lstatSync, openSync, readlinkSync, readSync } from 'node:fs';
import { hashHex } from '../../base/digest.js';
import { isError } from '../../base/errors.js';
import { createHasher, hashBytes } from '../../lib/blake3/hasher.js';
import type { FileStats } from '../local/file-stats.js';
import { unwritable } from '../local/unwritable.js';
import { hasPermissions } from './file-permissions.js';
import { type FileAttributes, hasTime, placeFile, stampOf } from './place-entry.js';
import { changeMode, entryPath, errorName, grantOwner } from './safe-directory.js';

export interface Named {
  readonly directory: string;
  readonly name: string;
}

export interface ExpectedFile extends Named, FileAttributes {
  /** 64 hex digits. */
  readonly hash: string;
  readonly size: number;
}

export interface ExpectedLink extends Named {
  readonly target: string;
}

/** How an entry differs from the tree. `time` is reported only for files with the right content. */
export type Difference = 'missing' | 'type' | 'content' | 'mode' | 'time';

/** The differences (empty for a match), or the reason why the entry could not be read. */
export type Examined = readonly Difference[] | { readonly failure: string };

export interface IdentifyTask {
  readonly entries: readonly Named[];
  /** Temporarily grant the owner read permission where it is missing. */
  readonly byForce: boolean;
}

/** The entry that currently has a name. */
export interface Present {
  /** In the format of `contentOf`; undefined if the entry is unreadable, or neither file nor link. */
  readonly content: string | undefined;
  readonly stamp: string;
}

/** A file to write. Its content is `start` to `end` of the task's bytes. */
export interface NewFile extends Named, FileAttributes {
  /** For messages. */
  readonly path: string;
  readonly start: number;
  readonly end: number;
  /** Stamp of the entry that may be replaced; undefined to replace anything. */
  readonly replaces: string | undefined;
}

export interface PlaceTask {
  readonly files: readonly NewFile[];
  readonly bytes: Uint8Array;
}

/** A failure, or the result of `placedStats`. */
export type Placed =
  FileStats | { readonly code: 'no_space' | 'failed_precondition'; readonly message: string } | undefined;

const { O_RDONLY, O_NOFOLLOW, O_NONBLOCK } = constants;
/** O_NONBLOCK keeps the open of a FIFO from blocking. */
const readFlags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK;
const buffer = new Uint8Array(1024 * 1024);

/** Returns one result per entry, in order. Read-only. */
export function examine(entries: readonly (ExpectedFile | ExpectedLink)[]): Examined[] {
  return entries.map((entry) => {
    try {
      return 'target' in entry ? examineLink(entry) : examineFile(entry);
    } catch (error) {
      if (errorName(error) === 'ENOENT') return ['missing'];
      return { failure: isError(error) ? error.message.split(', ')[0]! : String(error) };
    }
  });
}

function examineLink({ directory, name, target }: ExpectedLink): Difference[] {
  try {
    const found = readlinkSync(entryPath(directory, name), 'buffer');
    return found.equals(Buffer.from(target)) ? [] : ['content'];
  } catch (error) {
    if (errorName(error) === 'EINVAL') return ['type'];
    throw error;
  }
}

function examineFile(expected: ExpectedFile): Difference[] {
  const path = entryPath(expected.directory, expected.name);
  let fd: number;
  try {
    fd = openSync(path, readFlags);
  } catch (error) {
    // ELOOP is a symbolic link, ENXIO a socket.
    if (errorName(error) === 'ELOOP' || errorName(error) === 'ENXIO') return ['type'];
    throw error;
  }
  try {
    const stats = fstatSync(fd);
    if (!stats.isFile()) return ['type'];
    const differences: Difference[] = [];
    if (stats.size !== expected.size || hashOf(fd) !== expected.hash) differences.push('content');
    if (!hasPermissions(stats.mode, expected)) differences.push('mode');
    if (differences[0] !== 'content' && !hasTime(path, stats.mtimeMs, expected)) differences.push('time');
    return differences;
  } finally {
    closeSync(fd);
  }
}

/** Returns one result per entry, in order. */
export function identify({ entries, byForce }: IdentifyTask): Present[] {
  return entries.map(({ directory, name }) => {
    const path = entryPath(directory, name);
    let stamp = stampOf(directory, name);
    try {
      const stats = lstatSync(path);
      if (stats.isSymbolicLink()) return { content: `link ${readlinkSync(path)}`, stamp };
      if (!stats.isFile()) return { content: undefined, stamp };
      const fd = byForce ? openForced(path) : openSync(path, readFlags);
      try {
        // A chmod changes the stamp, so take it again. Any later write will change it once more.
        stamp = stampOf(directory, name);
        return { content: `file ${hashOf(fd)}`, stamp };
      } finally {
        closeSync(fd);
      }
    } catch {
      return { content: undefined, stamp };
    }
  });
}

function openForced(path: string): number {
  try {
    return openSync(path, readFlags);
  } catch (error) {
    if (errorName(error) !== 'EACCES') throw error;
    const modeBefore = grantOwner(path);
    try {
      return openSync(path, readFlags);
    } finally {
      changeMode(path, () => modeBefore);
    }
  }
}

function hashOf(fd: number): string {
  const first = fill(fd);
  if (first < buffer.length) return hashHex(hashBytes(buffer.subarray(0, first)));
  const hasher = createHasher();
  let ended = false;
  try {
    for (let count = first; count > 0; count = fill(fd)) hasher.update(buffer.subarray(0, count));
    ended = true;
    return hashHex(hasher.digest().hash);
  } finally {
    if (!ended) hasher.discard();
  }
}

/** Reads until the buffer is full or the file ends. */
function fill(fd: number): number {
  let filled = 0;
  for (let count = -1; count !== 0 && filled < buffer.length; filled += count) {
    count = readSync(fd, buffer, filled, buffer.length - filled, null);
  }
  return filled;
}

/** Writes verified bytes. Returns one result per file, in order. Once the disk is full, the remaining files fail too. */
export function place({ files, bytes }: PlaceTask): Placed[] {
  let full: Placed;
  return files.map((file) => {
    if (full !== undefined) return full;
    try {
      return placeFile(file.directory, file.name, file, bytes.subarray(file.start, file.end), file.replaces);
    } catch (error) {
      const { code, message } = unwritable(file.path, error);
      const failed: Placed = { code: code === 'no_space' ? code : 'failed_precondition', message };
      if (code === 'no_space') full = failed;
      return failed;
    }
  });
}
