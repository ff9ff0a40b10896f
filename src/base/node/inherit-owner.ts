// Gives what root creates within a store to the owner of the store's directory, so that a command run with sudo leaves a service's
// data usable. The process stays root, because it may need that for its keys, its port or its own code.

import { lchownSync, lstatSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';

interface Owner {
  readonly uid: number;
  readonly gid: number;
}

/** The owner that new entries of the directory must get. Undefined unless this process is root, and the owner is not. */
export function foreignOwnerOf(directory: string): Owner | undefined {
  if (process.geteuid?.() !== 0) return undefined;
  try {
    const { uid, gid } = statSync(directory);
    // A store of root's stays that, also in another user's directory.
    const isRoots = uid === 0 || lstatSync(join(directory, 'CAIRN'), { throwIfNoEntry: false })?.uid === 0;
    return isRoots ? undefined : { uid, gid };
  } catch {
    return undefined;
  }
}

/** Call this after creating a file or a directory. It never opens the entry, which would release a lock, and never throws. */
export function inheritOwner(path: string, owner = foreignOwnerOf(dirname(path))): void {
  if (owner === undefined) return;
  try {
    const entry = lstatSync(path);
    // A link may lead to a file that belongs elsewhere.
    const isOwn = entry.isDirectory() || (entry.isFile() && entry.nlink === 1);
    if (isOwn && entry.uid === 0) lchownSync(path, owner.uid, owner.gid);
  } catch {
    // The entry is gone, or the file system has fixed owners.
  }
}
