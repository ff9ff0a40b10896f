// On macOS, LevelDB 1.20 syncs with plain fsync, which leaves the bytes in the drive's cache. Node's sync uses F_FULLFSYNC there,
// which flushes that whole cache, whichever file it is called for.

import { type FileHandle, open } from 'node:fs/promises';

export type DriveCache = Pick<FileHandle, 'sync' | 'close'>;

/** Undefined where LevelDB's own sync is enough. It stays open, so that no flush fails for lack of a descriptor. */
export async function openDriveCache(directory: string): Promise<DriveCache | undefined> {
  return process.platform === 'darwin' ? open(directory, 'r') : undefined;
}
