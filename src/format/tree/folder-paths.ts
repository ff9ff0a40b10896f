// Turns the names of a folder's files into relative paths. A name is an opaque string, so `a/../x`, `a//b`, and `a/b`
// beside a file `a` are valid names. No tree, archive or directory can have them.

import { CairnError } from '../../base/errors.js';
import { isFolderMarker } from '../../base/names/folder-marker.js';
import { checkPath, comparePaths } from './tree-item.js';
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

export interface PlacedFile<File> {
  readonly file: File;
  /** For `pathOf`. */
  readonly placedAs: string;
  readonly isFolderMarker: boolean;
}

/** Gives a name that ends in a slash the file's ID as its last segment. Takes and yields pages in byte order. */
export async function* placeFiles<File>(
  pages: Iterable<readonly File[]> | AsyncIterable<readonly File[]>,
  describe: (file: File) => { readonly name: string; readonly fileId: string; readonly size: number },
): AsyncGenerator<PlacedFile<File>[]> {
  /** At most one for each folder above the current name. The innermost is the last, and sorts first. */
  const waiting: PlacedFile<File>[] = [];
  for await (const page of pages) {
    const placed: PlacedFile<File>[] = [];
    for (const file of page) {
      const { name, fileId, size } = describe(file);
      while (waiting.length > 0 && comparePaths(waiting.at(-1)!.placedAs, name) <= 0) {
        const due = waiting.pop()!;
        // A folder that was downloaded and uploaded again has a file of that name.
        if (due.placedAs === name) waiting.push({ ...due, placedAs: `${name}_` });
        else placed.push(due);
      }
      if (name.endsWith('/'))
        waiting.push({ file, placedAs: name + fileId, isFolderMarker: isFolderMarker(name, size) });
      else placed.push({ file, placedAs: name, isFolderMarker: false });
    }
    yield placed;
  }
  if (waiting.length > 0) yield waiting.reverse();
}
