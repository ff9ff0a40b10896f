// The `only` parameters of an archive request, which select direct children of a folder or directory.

import { limits } from '../../base/limits.js';
import { comparePaths } from '../../format/tree/tree-item.js';
import { invalidParameter } from './v1/check-shape.js';

/** Returns the distinct names in byte order, or undefined for all children. Throws `invalid_argument`. */
export function selectedChildren(only: readonly string[] = []): string[] | undefined {
  if (only.length > limits.archiveSelectionCountMax) {
    throw invalidParameter('only', `must not be given more than ${limits.archiveSelectionCountMax} times`);
  }
  const wrong = only.find(
    (name) => name === '' || name.includes('/') || Buffer.byteLength(name) > limits.fileNameBytesMax,
  );
  if (wrong !== undefined) throw invalidParameter('only', 'must be the name of a direct child, without a slash');
  return only.length === 0 ? undefined : [...new Set(only)].sort(comparePaths);
}
