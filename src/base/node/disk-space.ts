// Total and free space of the file system that holds a directory.

import { statfs } from 'node:fs/promises';

export interface DiskSpace {
  readonly totalBytes: number;
  /** Bytes that this process may still write. */
  readonly freeBytes: number;
}

/** The total is 0 where the file system does not report it. */
export async function diskSpaceOf(directory: string): Promise<DiskSpace> {
  const { blocks, bfree, bavail, bsize } = await statfs(directory);
  // Some blocks are reserved for the superuser.
  return { totalBytes: blocks * bsize, freeBytes: (process.getuid?.() === 0 ? bfree : bavail) * bsize };
}
