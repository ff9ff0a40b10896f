// Derives stored names from local paths. Duplicates are rejected, because the second file would become a version of the
// first.

import { basename, normalize, resolve } from 'node:path';
import { CairnError } from '../../base/errors.js';
import { formatPath } from './format.js';

export interface NamedPath {
  readonly path: string;
  readonly name: string;
}

/**
 * Uses the base name, or the whole path with `keepPaths`. A path given twice is returned once. Throws
 * `invalid_argument` if two different files would get the same name.
 */
export function nameFiles(paths: readonly string[], keepPaths: boolean): NamedPath[] {
  const found = new Map<string, NamedPath>();
  for (const path of paths) {
    const name = keepPaths ? normalize(path) : basename(path);
    const other = found.get(name);
    if (other === undefined) found.set(name, { path, name });
    else if (resolve(other.path) !== resolve(path)) {
      const both = `${formatPath(other.path)} and ${formatPath(path)}`;
      throw new CairnError('invalid_argument', `${both} would both be named ${formatPath(name)}: use --keep-paths`);
    }
  }
  return [...found.values()];
}
