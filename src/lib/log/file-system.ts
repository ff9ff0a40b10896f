// The file system interface of the log and the store. It is minimal, so that tests can substitute one that loses
// unsynced bytes, tears writes, fills up or fails. Failures are `CairnError`s with the system's error as cause:
// `no_space` for a full disk or quota; `overloaded` if no descriptor was available, so that nothing was done; `storage`
// otherwise.

import type { DiskSpace } from '../../base/node/disk-space.js';

export interface OpenFile {
  readonly path: string;
  /** The descriptor, or −1 where there is none. */
  readonly fd: number;
  size(): Promise<number>;
  /** Fills the target from a position; fewer bytes only at the end of the file. */
  read(target: Uint8Array, position: number): Promise<number>;
  /** A synchronous `read` of a few bytes from the page cache. Undefined, also on error, if `read` must be used. */
  readNow?(target: Uint8Array, position: number): number | undefined;
  /** Writes all pieces one after the other, or fails with some of the bytes written. */
  write(pieces: readonly Uint8Array[], position: number): Promise<void>;
  /** Durable after `sync`. */
  truncate(size: number): Promise<void>;
  /** Makes the file's bytes and size durable. After a failure nothing about its unsynced bytes is known. */
  sync(): Promise<void>;
  /** Whether `path` still names this file. Absent where nothing else can change the disk. */
  isAtPath?(): Promise<boolean>;
  /** Idempotent. */
  close(): Promise<void>;
}

export interface FileLock extends Pick<OpenFile, 'isAtPath'> {
  release(): Promise<void>;
}

/** The lock, or the owner text of the process that holds it. */
export type LockAttempt = FileLock | { readonly heldBy: string };

export interface FileSystem {
  /** A new file for reading and writing; fails if the path is taken. */
  create(path: string): Promise<OpenFile>;
  /** Undefined when there is no such file. A small file that is only read may be opened and closed synchronously. */
  open(path: string, mode: 'read' | 'write', hint?: { readonly isSmall: boolean }): Promise<OpenFile | undefined>;
  /** Replaces what was at `to`. Durable after `syncDirectory` of both. */
  rename(from: string, to: string): Promise<void>;
  /** Succeeds if there is no such file. Durable after `syncDirectory`. */
  remove(path: string): Promise<void>;
  /** Removes a directory recursively. Succeeds if there is none. */
  removeDirectory(path: string): Promise<void>;
  /**
   * Durably creates the directory and its parents. Succeeds if it exists. With `isStore`, they stay this user's: the owner of the
   * directory around a store has nothing to do with it.
   */
  makeDirectory(path: string, options?: { readonly isStore: boolean }): Promise<void>;
  /** Leaves the directory only to its owner and its group, if this process may change its mode. Absent without modes. */
  closeToOthers?(directory: string): Promise<void>;
  /** Names in a directory, in no order; empty when there is no such directory. */
  list(directory: string): Promise<string[]>;
  /** Makes creations, renames and removals in a directory durable. */
  syncDirectory(path: string): Promise<void>;
  /** The space on the directory's disk. The total is 0 if the system does not report it. */
  space(directory: string): Promise<DiskSpace>;
  /**
   * Locks a file exclusively until it is released or the process ends, creating it if needed. Meanwhile the file
   * contains `ownerText`, which other processes get as `heldBy`, and no other code may open it.
   */
  lock(path: string, ownerText: string): Promise<LockAttempt>;
}
