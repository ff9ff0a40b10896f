// The manual's list of the entries of a data directory, for comparison with real directories.

import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { readProjectFile } from '../runner/source-tree.js';

/** The paths in the first column of the table, without the slash of a directory. */
export const listedEntries: readonly string[] = [
  ...readProjectFile('docs/reference/data-directory.md').matchAll(/^\| (`.*?) \|/gm),
].flatMap(([, cell]) => cell!.split(', ').map((path) => path.replace(/^`|\/?`$/g, '')));

/** The entries of a stopped server's directory and of its `log/`, other than segments, that the list lacks. */
export async function unlistedEntries(data: string): Promise<string[]> {
  const inLog = (await readdir(join(data, 'log'))).filter((name) => !name.endsWith('.log'));
  return [...(await readdir(data)), ...inLog.map((name) => `log/${name}`)].filter(
    (path) => !listedEntries.includes(path.replace(/\.new$/, '')),
  );
}
