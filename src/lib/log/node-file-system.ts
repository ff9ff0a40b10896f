// The `FileSystem` of the operating system. It uses `node:fs` callbacks: with 16 concurrent readers, a positioned read
// costs half as much as through promise file handles. What root creates within a store gets the owner of its directory.

import fs from 'node:fs';
import { dirname, resolve } from 'node:path';
import { Listeners } from '../../base/async/listeners.js';
import { systemClock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { diskSpaceOf } from '../../base/node/disk-space.js';
import { inheritOwner } from '../../base/node/inherit-owner.js';
import { trackWrite } from '../../base/node/pending-writes.js';
import { errorCodeOf, permissionAdvice } from '../../base/node/system-error.js';
import { lockFile } from './file-lock.js';
import type { FileSystem, OpenFile } from './file-system.js';
import { processorWaitMilliseconds } from './processor-wait.js';
import { PromptReads } from './prompt-reads.js';

type Failure = NodeJS.ErrnoException;

/** Runs one callback-style call. Its error names the operation and the path. */
function call<T>(
  doing: string,
  path: string,
  start: (done: (error: Failure | null, result?: T) => void) => void,
): Promise<T> {
  return new Promise((resolve, reject) => {
    start((error, result) => (error === null ? resolve(result as T) : reject(storageError(error, doing, path))));
  });
}

/** A `call` that writes to the disk. */
const change: typeof call = (doing, path, start) => trackWrite(call(doing, path, start));

function storageError(error: Failure, doing: string, path: string): CairnError {
  const advice = error.code === 'EACCES' ? `; ${permissionAdvice()}` : '';
  return new CairnError(errorCodeOf(error.code), `${doing} ${path}: ${error.message}${advice}`, {
    cause: error,
    reason: 'disk_failed',
  });
}

function failedWith(error: unknown, ...codes: string[]): boolean {
  const cause = error instanceof CairnError ? (error.cause as Failure | undefined) : undefined;
  return cause?.code !== undefined && codes.includes(cause.code);
}

/** Shared by all files, as if they were on one disk. */
export const promptReads = new PromptReads(systemClock, processorWaitMilliseconds);

/** Called with the path of each file that this thread has synced. */
export const fileSyncs = new Listeners<[string]>();

class NodeFile implements OpenFile {
  #cutSinceSync = false;
  #closing: Promise<void> | undefined;

  constructor(
    readonly path: string,
    readonly fd: number,
  ) {}

  async size(): Promise<number> {
    return (await call<fs.Stats>('reading the size of', this.path, (done) => fs.fstat(this.fd, done))).size;
  }

  async isAtPath(): Promise<boolean> {
    const [own, named] = await Promise.all([
      call<fs.BigIntStats>('examining', this.path, (done) => fs.fstat(this.fd, { bigint: true }, done)),
      unlessAbsent(call<fs.BigIntStats>('examining', this.path, (done) => fs.stat(this.path, { bigint: true }, done))),
    ]);
    return own.dev === named?.dev && own.ino === named.ino;
  }

  async read(target: Uint8Array, position: number): Promise<number> {
    let filled = 0;
    while (filled < target.length) {
      const got = await call<number>('reading', this.path, (done) =>
        promptReads.handOver(() => fs.read(this.fd, target, filled, target.length - filled, position + filled, done)),
      );
      if (got === 0) break;
      filled += got;
    }
    return filled;
  }

  readNow(target: Uint8Array, position: number): number | undefined {
    try {
      return promptReads.attempt(target.length, () => fs.readSync(this.fd, target, 0, target.length, position));
    } catch {
      return undefined;
    }
  }

  async write(pieces: readonly Uint8Array[], position: number): Promise<void> {
    let left = pieces.filter((piece) => piece.length > 0);
    let at = position;
    while (left.length > 0) {
      const written = await change<number>('writing', this.path, (done) => fs.writev(this.fd, left, at, done));
      if (written === 0)
        throw new CairnError('storage', `writing ${this.path}: nothing was written`, { reason: 'disk_failed' });
      at += written;
      left = dropBytes(left, written);
    }
  }

  async truncate(size: number): Promise<void> {
    this.#cutSinceSync = true;
    await change<void>('truncating', this.path, (done) => fs.ftruncate(this.fd, size, done));
  }

  async sync(): Promise<void> {
    // On some systems fdatasync need not make a smaller size durable.
    const sync = this.#cutSinceSync ? fs.fsync : fs.fdatasync;
    this.#cutSinceSync = false;
    await change<void>('syncing', this.path, (done) => sync(this.fd, done));
    fileSyncs.emit(this.path);
  }

  /** Closes the descriptor only once: after that, the system may have given its number to another file. */
  close(): Promise<void> {
    this.#closing ??= call<void>('closing', this.path, (done) => fs.close(this.fd, done));
    return this.#closing;
  }
}

/** A small file that is open for reading. Its inode is in memory, so these calls cost less than a hand-over to the pool. */
class SmallFile extends NodeFile {
  #isClosed = false;

  /** Undefined, also on error, if the thread pool must open the file. */
  static openNow(path: string): SmallFile | undefined {
    try {
      const fd = promptReads.attempt(0, () => fs.openSync(path, 'r'));
      return fd === undefined ? undefined : new SmallFile(path, fd);
    } catch {
      return undefined;
    }
  }

  override async size(): Promise<number> {
    try {
      return fs.fstatSync(this.fd).size;
    } catch (error) {
      throw storageError(error as Failure, 'reading the size of', this.path);
    }
  }

  override async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    try {
      fs.closeSync(this.fd);
    } catch (error) {
      throw storageError(error as Failure, 'closing', this.path);
    }
  }
}

/** The pieces without their first `count` bytes. */
function dropBytes(pieces: Uint8Array[], count: number): Uint8Array[] {
  let index = 0;
  let drop = count;
  while (index < pieces.length && drop >= pieces[index]!.length) drop -= pieces[index++]!.length;
  const left = pieces.slice(index);
  if (drop > 0) left[0] = left[0]!.subarray(drop);
  return left;
}

function openDescriptor(path: string, flags: string, mode?: number): Promise<number> {
  return call<number>('opening', path, (done) => fs.open(path, flags, mode, done));
}

async function createFile(path: string, flags: string, mode: number, keepsOwner: boolean): Promise<NodeFile> {
  const file = new NodeFile(path, await trackWrite(openDescriptor(path, flags, mode)));
  if (!keepsOwner) inheritOwner(path);
  return file;
}

async function syncDirectory(path: string): Promise<void> {
  const fd = await openDescriptor(path, 'r');
  try {
    await change<void>('syncing', path, (done) => fs.fsync(fd, done));
  } finally {
    await call<void>('closing', path, (done) => fs.close(fd, done));
  }
}

async function makeDirectory(given: string, mode: number, keepsOwner: boolean): Promise<void> {
  const path = resolve(given);
  const topMade = await change<string | undefined>('creating', path, (done) =>
    fs.mkdir(path, { recursive: true, mode }, done),
  );
  if (topMade === undefined) {
    // An earlier process may have created the directory but exited before syncing it. This process may lack permission
    // to open the parent.
    await syncDirectory(dirname(path)).catch((error: unknown) => {
      if (!failedWith(error, 'EACCES', 'EPERM')) throw error;
    });
    return;
  }
  const made = [path];
  while (made[0] !== topMade && made[0] !== dirname(made[0]!)) made.unshift(dirname(made[0]!));
  if (!keepsOwner) for (const each of made) inheritOwner(each);
  for (const each of made.reverse()) await syncDirectory(dirname(each));
}

async function unlessAbsent<T>(result: Promise<T>): Promise<T | undefined> {
  try {
    return await result;
  } catch (error) {
    if (failedWith(error, 'ENOENT')) return undefined;
    throw error;
  }
}

/** `modes` are those of new files and directories, before the umask is applied. */
const fileSystemWith = (
  modes: { readonly file: number; readonly directory: number },
  keepsOwner = false,
): FileSystem => ({
  create: (path) => createFile(path, 'wx+', modes.file, keepsOwner),

  async open(path, mode, hint) {
    const small = mode === 'read' && hint?.isSmall ? SmallFile.openNow(path) : undefined;
    if (small !== undefined) return small;
    const fd = await unlessAbsent(openDescriptor(path, mode === 'read' ? 'r' : 'r+'));
    return fd === undefined ? undefined : new NodeFile(path, fd);
  },

  rename: (from, to) => change<void>('renaming', from, (done) => fs.rename(from, to, done)),

  async remove(path) {
    await unlessAbsent(change<void>('removing', path, (done) => fs.unlink(path, done)));
  },

  removeDirectory: (path) =>
    change<void>('removing', path, (done) => fs.rm(path, { recursive: true, force: true }, done)),

  makeDirectory: (path, options) => makeDirectory(path, modes.directory, keepsOwner || options?.isStore === true),

  async closeToOthers(directory) {
    const { mode } = await call<fs.Stats>('reading', directory, (done) => fs.stat(directory, done));
    // A volume may belong to another user, and some file systems have no modes.
    await new Promise((done) => fs.chmod(directory, mode & 0o7770, done));
  },

  async list(directory) {
    const names = await unlessAbsent(call<string[]>('listing', directory, (done) => fs.readdir(directory, done)));
    return names ?? [];
  },

  syncDirectory,
  space: diskSpaceOf,

  lock: (path, ownerText) => lockFile(path, ownerText, () => createFile(path, 'a+', modes.file, keepsOwner)),
});

export const nodeFileSystem: FileSystem = fileSystemWith({ file: 0o644, directory: 0o777 });

/** For secrets: only the owner can access new files and directories, regardless of the umask. */
export const privateFileSystem: FileSystem = fileSystemWith({ file: 0o600, directory: 0o700 });

/** Like `privateFileSystem`, but what root creates stays root's. */
export const ownFileSystem: FileSystem = fileSystemWith({ file: 0o600, directory: 0o700 }, true);
