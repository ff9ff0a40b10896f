// The entries of a real data directory, as an operator's shell selects, copies and moves them.

import { existsSync, statSync } from 'node:fs';
import { cp, mkdir, readdir, rename, rm, truncate, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';

export interface Group {
  /** An entry's name, or a shell pattern. */
  readonly name: string;
  readonly entries: readonly string[];
}

/** Each entry, and each group with a common prefix or suffix under its longest pattern. */
export function groupsOf(unsorted: readonly string[]): Group[] {
  const names = [...unsorted].sort();
  const patterns = new Map<string, string>();
  for (const name of names) {
    for (let length = 1; length <= name.length; length++) {
      const [prefix, suffix] = [name.slice(0, length), name.slice(-length)];
      patterns.set(names.filter((each) => each.startsWith(prefix)).join(), `${prefix}*`);
      patterns.set(names.filter((each) => each.endsWith(suffix)).join(), `*${suffix}`);
    }
  }
  for (const name of names) patterns.set(name, name);
  return Array.from(patterns, ([group, name]) => ({ name, entries: group.split(',') }));
}

/** Only the length of `reserve` matters, so its copy is sparse. */
export async function copy(from: string, to: string): Promise<void> {
  await rm(to, { recursive: true, force: true });
  const filter = async (source: string, target: string) => {
    if (basename(source) !== 'reserve') return true;
    await writeFile(target, '').then(() => truncate(target, statSync(source).size));
    return false;
  };
  await cp(from, to, { recursive: true, filter });
}

/** Moves the paths that match, relative to `data`, to the same paths in `aside`, and returns them. */
export async function moveAside(data: string, aside: string, matches: (path: string) => boolean): Promise<string[]> {
  const moved: string[] = [];
  for (const path of (await readdir(data, { recursive: true })).filter(matches)) {
    // A running server may have removed it.
    if (!existsSync(join(data, path))) continue;
    await mkdir(dirname(join(aside, path)), { recursive: true });
    await rename(join(data, path), join(aside, path));
    moved.push(path);
  }
  return moved;
}

/** Undoes `moveAside`. `log/` and `large/` keep their newer files. */
export async function putBack(data: string, aside: string, paths: readonly string[]): Promise<void> {
  for (const path of paths) {
    const [from, to] = [join(aside, path), join(data, path)];
    await (path === 'log' || path === 'large' ? cp(from, to, { recursive: true }) : copy(from, to));
  }
}
