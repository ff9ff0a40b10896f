// The stat fields that detect a changed file. They are doubles, because hundreds of thousands are compared and bigints
// are heap objects. Their resolution of 2⁻¹² ms is far finer than the tick of the clock that stamps files.

import { lstatSync, type Stats } from 'node:fs';

export interface FileStats {
  readonly size: number;
  /** Milliseconds since the epoch, with fractions. */
  readonly mtime: number;
  readonly ctime: number;
  readonly inode: number;
  readonly device: number;
  /** The owner's execute bit is set. */
  readonly executable: boolean;
  /** The owner's write bit is clear. */
  readonly readonly: boolean;
}

/** Throws file system errors, and if the entry is not a regular file. */
export function statFile(path: string): FileStats {
  return fileStats(lstatSync(path));
}

/** Throws if it is not a regular file. */
export function fileStats(stats: Stats): FileStats {
  if (!stats.isFile()) throw new Error('it is no longer a regular file');
  return {
    size: stats.size,
    mtime: stats.mtimeMs,
    ctime: stats.ctimeMs,
    inode: stats.ino,
    device: stats.dev,
    executable: (stats.mode & 0o100) !== 0,
    readonly: (stats.mode & 0o200) === 0,
  };
}

export function sameStats(a: FileStats, b: FileStats): boolean {
  return (
    a.size === b.size &&
    a.mtime === b.mtime &&
    a.ctime === b.ctime &&
    a.inode === b.inode &&
    a.device === b.device &&
    a.executable === b.executable &&
    a.readonly === b.readonly
  );
}
