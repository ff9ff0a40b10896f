// Total and free space of the file system that holds a directory.

import type { StatsFs } from 'node:fs';
import { statfs } from 'node:fs/promises';

export interface DiskSpace {
  readonly totalBytes: number;
  /** Bytes that this process may still write. */
  readonly freeBytes: number;
}

/** The total is 0 where the file system does not report it. */
export async function diskSpaceOf(directory: string): Promise<DiskSpace> {
  return diskSpaceIn(await statfs(directory));
}

/** Linux counts blocks in units of `frsize`. On virtiofs, `bsize` is far larger. */
export function diskSpaceIn(stats: Omit<StatsFs, 'type' | 'files' | 'ffree'>): DiskSpace {
  const { blocks, bfree, bavail } = stats;
  const blockBytes = stats.frsize || stats.bsize;
  // Some blocks are reserved for the superuser.
  return { totalBytes: blocks * blockBytes, freeBytes: (process.getuid?.() === 0 ? bfree : bavail) * blockBytes };
}
