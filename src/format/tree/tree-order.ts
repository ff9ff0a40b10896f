// Checks the rules between the entries of a tree: they are in order of path, each path appears once, and nothing lies below
// a file, a symbolic link or an empty directory. If the caller leaves entries out, the rules are checked for the others.

import { CairnError } from '../../base/errors.js';
import { comparePaths, type TreeItem } from './tree-item.js';

export class TreeOrder {
  /** The last path, and before it those earlier ones that it begins with. Only these can have the next entry below them. */
  readonly #prefixes: string[] = [];

  /** `invalid_argument` when the entry may not follow those before. */
  check({ path }: TreeItem): void {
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
        throw refused(`path ${JSON.stringify(path)} lies below ${JSON.stringify(prefix)}, which is no directory of it`);
      }
    }
    prefixes.push(path);
  }
}

function refused(message: string): CairnError {
  return new CairnError('invalid_argument', message);
}
