// Which versions of a tree have changed a path.

import type { BlobHash } from '../../base/digest.js';
import { diffPath } from './diff-trees.js';
import type { NodeSource } from './node-source.js';
import { TreeReader } from './tree-reader.js';

/**
 * Takes versions from the newest down. Yields those that differ from the next older one at or below the path, and the oldest
 * one if it has the path.
 */
export async function* changingVersions<Version extends { readonly tree: BlobHash }>(
  source: NodeSource,
  versions: AsyncIterable<Version>,
  path: string,
): AsyncGenerator<Version> {
  let newer: Version | undefined;
  for await (const older of versions) {
    if (newer !== undefined && !(await diffPath(source, older.tree, newer.tree, path).next()).done) yield newer;
    newer = older;
  }
  if (newer !== undefined && !(await (await TreeReader.open(source, newer.tree)).items({ path }).next()).done)
    yield newer;
}
