// The names of the files that a command stores. Two files must not share a name: the second would be a new version of the first.

import { basename, normalize, resolve } from 'node:path';
import { CairnError } from '../../base/errors.js';
import { formatPath } from './format.js';

export interface NamedPath {
  readonly path: string;
  readonly name: string;
}

/**
 * Names files by the last part of their paths, or by the whole path with `keepPaths`. A file
 * that is given twice comes once. Throws `invalid_argument` if two files would have one name.
 */
export function nameFiles(paths: readonly string[], keepPaths: boolean): NamedPath[] {
  const found = new Map<string, NamedPath>();
  for (const path of paths) {
    const name = keepPaths ? normalize(path) : basename(path);
    const other = found.get(name);
    if (other === undefined) found.set(name, { path, name });
    else if (resolve(other.path) !== resolve(path)) {
      const both = `${formatPath(other.path)} and ${formatPath(path)}`;
      throw new CairnError(
        'invalid_argument',
        `${both} would both be called ${formatPath(name)}: name them by their paths with --keep-paths`,
      );
    }
  }
  return [...found.values()];
}
