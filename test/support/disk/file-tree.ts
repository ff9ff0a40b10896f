// Snapshots a directory for comparison: names, kinds, modes and contents, and whether an entry was touched.

import { lstat, readdir, readFile, readlink } from 'node:fs/promises';
import { join } from 'node:path';

/** Maps each entry below the directory to its kind and its content or target. Non-empty directories and its own `.cairn` are omitted. */
export async function snapshot(directory: string, below = ''): Promise<Record<string, string>> {
  const found: Record<string, string> = {};
  for (const name of (await readdir(join(directory, below))).sort()) {
    if (below === '' && name === '.cairn') continue;
    const path = below === '' ? name : `${below}/${name}`;
    const stats = await lstat(join(directory, path));
    if (stats.isDirectory()) {
      const inside = await snapshot(directory, path);
      Object.assign(found, Object.keys(inside).length === 0 ? { [path]: 'directory' } : inside);
    } else if (stats.isSymbolicLink()) found[path] = `-> ${await readlink(join(directory, path))}`;
    else if (!stats.isFile()) found[path] = 'other';
    else found[path] = `${(stats.mode & 0o777).toString(8)} ${await readFile(join(directory, path), 'latin1')}`;
  }
  return found;
}

/**
 * Maps each entry, the directory itself included, to a text that
 * changes when the entry is written, renamed or given another mode.
 */
export async function touches(directory: string): Promise<Record<string, string>> {
  const found: Record<string, string> = {};
  for (const path of ['.', ...(await readdir(directory, { recursive: true }))]) {
    const { ino, mtimeMs, ctimeMs } = await lstat(join(directory, path));
    found[path] = `${ino} ${mtimeMs} ${ctimeMs}`;
  }
  return found;
}
