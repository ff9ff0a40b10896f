// The keys of the bucket `trees`: `NAME@VERSION/PATH`, where the version is a number, a date or `latest`.

import { errorCode, isRemovedTree } from '../../base/errors.js';
import type { FoundTree } from '../../names/tree/tree-name-rows.js';
import type { TreeNames } from '../../names/tree/tree-names.js';
import { S3Error } from './s3-error.js';

export const latest = 'latest';

export interface TreeKey {
  readonly name: string;
  readonly version: string;
  /** Undefined if no slash follows the version. */
  readonly path: string | undefined;
}

/** Also splits the beginning of a key. Undefined if that ends within the name. */
export function splitKey(key: string): TreeKey | undefined {
  const [, name, version = '', path] = /^([^@]*)@([^/]*)(?:\/(.*))?$/s.exec(key) ?? [];
  return name === undefined ? undefined : { name, version, path };
}

/**
 * Throws `invalid_argument` for an invalid name or version. A tree that does not exist may have been removed under its reader, so
 * its keys must not pass for missing ones.
 */
export function findVersion(
  treeNames: Pick<TreeNames, 'find'>,
  { name, version }: Pick<TreeKey, 'name' | 'version'>,
): Promise<FoundTree> {
  return treeNames.find(version === latest ? name : `${name}@${version}`).catch((error: unknown) => {
    if (errorCode(error) !== 'not_found') throw error;
    const doubt = isRemovedTree(error) ? '' : ': it was removed, or was never stored';
    throw new S3Error('VersionGone', (error as Error).message + doubt);
  });
}
