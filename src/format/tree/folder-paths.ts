// Turns the names of a folder's files into relative paths. A name is an opaque string, so `a/../x`, `a//b`, and `a/b`
// beside a file `a` are valid names. No tree, archive or directory can have them.

import { CairnError } from '../../base/errors.js';
import { checkPath } from './tree-item.js';
import { TreeOrder } from './tree-order.js';

export class FolderPaths {
  readonly #order = new TreeOrder();

  constructor(private readonly prefix: string) {}

  /** Names must come in byte order. Throws `invalid_argument`, naming the file; later names can still be checked. */
  pathOf(name: string, placedAs = name): string {
    const path = placedAs.slice(this.prefix.length);
    try {
      checkPath(path);
      this.#order.check({ path });
      return path;
    } catch (cause) {
      const message = `the file ${JSON.stringify(name)} must be renamed first: ${(cause as Error).message}`;
      throw new CairnError('invalid_argument', message, { cause });
    }
  }
}
