// Which versions of a tree have changed a path.

import type { BlobHash } from '../../base/digest.js';
import { diffPath } from './diff-trees.js';
import type { NodeSource } from './node-source.js';
import { TreeReader } from './tree-reader.js';

interface Version {
  readonly version: number;
  readonly tree: BlobHash;
}

/** A version that differs from the next older one that exists. */
export type PathChange<Of extends Version> = Of & {
  /** Set if the version before was removed, and may have made the change. Then there is no host, writer or message. */
  readonly atOrBefore?: true;
};

/**
 * Takes versions from the newest down. Yields those that differ from the next older one at or below the path, and the oldest
 * one if it has the path.
 */
export async function* changingVersions<Of extends Version>(
  source: NodeSource,
  versions: AsyncIterable<Of>,
  path: string,
): AsyncGenerator<PathChange<Of>> {
  let newer: Of | undefined;
  for await (const older of versions) {
    if (newer !== undefined && !(await diffPath(source, older.tree, newer.tree, path).next()).done)
      yield changeSince(older.version, newer);
    newer = older;
  }
  if (newer !== undefined && !(await (await TreeReader.open(source, newer.tree)).items({ path }).next()).done)
    yield changeSince(0, newer);
}

function changeSince<Of extends Version>(older: number, newer: Of): PathChange<Of> {
  if (newer.version === older + 1) return newer;
  return { ...newer, atOrBefore: true, host: '', writer: undefined, message: undefined };
}
