// Guesses which removed file a new one was renamed from, using only names and digests. A wrong guess costs a comparison
// of chunk lists.

import { posix } from 'node:path';
import { digestKey } from '../../base/digest.js';
import { transferLimits } from '../../base/limits/transfer.js';
import { mib } from '../../base/units.js';
import type { FileItem } from '../../format/tree/tree-item.js';

/** Removed files whose sizes are compared with that of a new file, to find its earlier version. */
const renameCandidatesCountMax = 256;
const shardBytesMin = 8 * mib;

export type TreeFile = Pick<FileItem, 'path' | 'digest'>;

export class RenameFinder {
  /** Largest first. */
  readonly #removed: readonly TreeFile[];
  readonly #byContent: ReadonlyMap<string, TreeFile>;
  readonly #byName = new Map<string, TreeFile[]>();

  constructor(removed: readonly TreeFile[]) {
    this.#removed = removed.toSorted((a, b) => b.digest.size - a.digest.size);
    this.#byContent = new Map(removed.map((file) => [digestKey(file.digest), file]));
    for (const file of this.#removed) {
      const name = posix.basename(file.path);
      const namesakes = this.#byName.get(name) ?? [];
      if (namesakes.length < renameCandidatesCountMax) namesakes.push(file);
      this.#byName.set(name, namesakes);
    }
  }

  /** Prefers equal content, then the same base name, then the same extension, and among those the closest size. */
  find({ path, digest }: TreeFile): TreeFile | undefined {
    const largest = this.#removed.slice(0, renameCandidatesCountMax);
    const sameExtension = largest.filter((file) => posix.extname(file.path) === posix.extname(path));
    return (
      this.#byContent.get(digestKey(digest)) ??
      closestInSize(this.#byName.get(posix.basename(path)) ?? [], digest.size) ??
      closestInSize(sameExtension, digest.size) ??
      closestInSize(largest, digest.size)
    );
  }

  /** Returns the smallest of the larger files with this extension, which may have been split into shards. */
  findUnsplit({ path, digest: { size } }: TreeFile): TreeFile | undefined {
    if (size < shardBytesMin) return undefined;
    const isUnsplit = (file: TreeFile) =>
      posix.extname(file.path) === posix.extname(path) &&
      size < file.digest.size &&
      file.digest.size <= transferLimits.deltaRatioMax * size;
    return this.#removed.slice(0, renameCandidatesCountMax).findLast(isUnsplit);
  }
}

/** Whether the file has more than half and less than twice this size. */
export function hasSimilarSize({ digest }: TreeFile, size: number): boolean {
  return 2 * digest.size > size && digest.size < 2 * size;
}

/** Ignores files that do not have a similar size. */
export function closestInSize(files: readonly TreeFile[], size: number): TreeFile | undefined {
  const distance = ({ digest }: TreeFile) => Math.abs(Math.log2(digest.size / size));
  let closest: TreeFile | undefined;
  for (const file of files) {
    if (closest === undefined ? hasSimilarSize(file, size) : distance(file) < distance(closest)) closest = file;
  }
  return closest;
}
