// Validates the rules between a tree's entries: they are sorted by path, each path is unique, and no entry is under a
// file, a symbolic link or an empty directory. If the caller skips entries, the rest are still checked.

import { CairnError } from '../../base/errors.js';
import { comparePaths, type TreeItem } from './tree-item.js';

export class TreeOrder {
  /** The last path, preceded by the earlier paths that are prefixes of it. Only these can be ancestors of the next. */
  readonly #prefixes: string[] = [];

  /** Throws `invalid_argument` if the entry may not follow the previous ones. */
  check({ path }: Pick<TreeItem, 'path'>): void {
    const prefixes = this.#prefixes;
    const last = prefixes.at(-1);
    if (last !== undefined) {
      const order = comparePaths(last, path);
      if (order === 0) throw refused(`path ${JSON.stringify(path)} appears twice`);
      if (order > 0) throw refused(`path ${JSON.stringify(path)} comes after ${JSON.stringify(last)}`);
    }
    while (prefixes.length > 0 && !path.startsWith(prefixes.at(-1)!)) prefixes.pop();
    for (const prefix of prefixes) {
      if (path[prefix.length] === '/') {
        throw refused(`path ${JSON.stringify(path)} is under ${JSON.stringify(prefix)}, which cannot contain entries`);
      }
    }
    prefixes.push(path);
  }
}

function refused(message: string): CairnError {
  return new CairnError('invalid_argument', message);
}
