// The permissions of the files that a checkout writes. A tree records only the owner's write and execute bits. The
// others come from the umask for a new file, and from the old file for a replaced one.

import { fchmodSync, fchownSync, fstatSync, lstatSync, type Stats } from 'node:fs';
import { entryPath } from './safe-directory.js';

export interface FilePermissions {
  readonly executable: boolean;
  readonly readonly: boolean;
}

/** Compares the two mode bits that trees record. */
export function hasPermissions(mode: number, { executable, readonly }: FilePermissions): boolean {
  return ((mode & 0o100) !== 0) === executable && ((mode & 0o200) === 0) === readonly;
}

/** The regular file that has this name, if any. */
export function replacedFile(directory: string, name: string): Stats | undefined {
  const stats = lstatSync(entryPath(directory, name), { throwIfNoEntry: false });
  return stats?.isFile() ? stats : undefined;
}

/** The mode to create a file with. A replacement is private until `inheritPermissions`. */
export function creationMode({ executable, readonly }: FilePermissions, replaced?: Stats): number {
  return (executable ? 0o777 : 0o666) & (readonly ? 0o555 : 0o777) & (replaced === undefined ? 0o777 : 0o700);
}

/** The group and others gain nothing, except that readers may execute a file that becomes executable. */
export function inheritedMode(permissions: FilePermissions, modeBefore: number): number {
  const execute = (modeBefore & 0o100) === 0 ? (modeBefore & 0o044) >> 2 : 0;
  return creationMode(permissions) & (0o700 | modeBefore | execute);
}

/** Gives a file the group, mode and owner of the one that it replaces, as far as the process may. */
export function inheritPermissions(fd: number, permissions: FilePermissions, replaced: Stats | undefined): void {
  if (replaced === undefined) return;
  const { uid, gid } = fstatSync(fd);
  const mode = inheritedMode(permissions, replaced.mode);
  const hasGroup = gid === replaced.gid || succeeds(() => fchownSync(fd, -1, replaced.gid));
  // With another group, users move between the two classes, so each gets only what both had.
  const common = mode & (mode >> 3) & 0o007;
  succeeds(() => fchmodSync(fd, hasGroup ? mode : (mode & 0o700) | (common << 3) | common));
  if (uid !== replaced.uid) succeeds(() => fchownSync(fd, replaced.uid, -1));
}

/** Some file systems have neither owners nor modes. A failure leaves the file more private. */
export function succeeds(change: () => void): boolean {
  try {
    change();
    return true;
  } catch {
    return false;
  }
}
