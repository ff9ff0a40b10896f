// The `only` parameters of an archive request, which select files and subfolders by their relative paths.

import { fileLimits } from '../../base/limits/file.js';
import { comparePaths } from '../../format/tree/tree-item.js';
import { invalidParameter } from './v1/check-shape.js';

/** Children of a folder or directory that a request can select for an archive. */
const archiveSelectionCountMax = 1000;

/** Returns the paths in byte order, without those that others cover, or undefined for all. Throws `invalid_argument`. */
export function selectedPaths(only: readonly string[] = []): string[] | undefined {
  if (only.length > archiveSelectionCountMax) {
    throw invalidParameter('only', `must not be given more than ${archiveSelectionCountMax} times`);
  }
  const wrong = only.find(
    (name) => name.split('/').includes('') || Buffer.byteLength(name) > fileLimits.fileNameBytesMax,
  );
  if (wrong !== undefined) throw invalidParameter('only', 'must be a relative path, without a trailing slash');
  if (only.length === 0) return undefined;
  const paths = new Set(only);
  return [...paths].filter((path) => !parentsOf(path).some((parent) => paths.has(parent))).sort(comparePaths);
}

/** `a` and `a/b` for `a/b/c`. */
export function parentsOf(path: string): string[] {
  return [...path.matchAll(/\//g)].map(({ index }) => path.slice(0, index));
}
