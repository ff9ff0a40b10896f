// The add-on that locks an open file. The kernel releases the lock when the file is closed or the process ends.

import { loadAddon } from './addon.js';

export interface LockAddon {
  /** False if another open file has the lock. Throws if the file system has no locks. Locks the whole file by default. */
  tryLock(fd: number, offset?: number, length?: number): boolean;
}

/** Undefined if the add-on has no build for this system. */
export function loadLockAddon(): LockAddon | undefined {
  // It calls a function of libuv that Deno lacks, which would end the process.
  return 'deno' in process.versions ? undefined : loadAddon('fs-native-extensions');
}
