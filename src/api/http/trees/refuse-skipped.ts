// Refuses the reads of an incomplete version that would pass for whole ones. Readers take a 404, or a listing without a
// file, for a file that never existed, and Zarr fills such a chunk with zeros. SDKs do not retry a 410.

import { CairnError } from '../../../base/errors.js';
import { mayBeSkipped, mayBeTruncated, type TreeOmissions } from '../../../base/names/tree-omissions.js';
import type { TreeReader } from '../../../format/tree/tree-reader.js';
import { Refusal } from '../response.js';

/** For a path that the tree lacks. Throws a `Refusal` if the sync may have skipped it. */
export function refuseSkipped(omissions: TreeOmissions | undefined, path: string): void {
  if (mayBeSkipped(omissions, path)) throw notStored(JSON.stringify(path));
}

/**
 * For a listing or an archive of the paths that begin with one of the prefixes. To select one file or directory, end its
 * path with a slash. Throws a `Refusal` if that covers a skipped path, unless the sync has kept its previous content.
 */
export async function refusePartial(
  reader: TreeReader,
  omissions: TreeOmissions | undefined,
  prefixes: readonly string[],
): Promise<void> {
  if (!omissions?.incomplete) return;
  if (mayBeTruncated(omissions)) throw notStored('more paths than it can list');
  for (const path of omissions.paths) {
    const folder = `${path}/`;
    if (!prefixes.some((prefix) => folder.startsWith(prefix) || prefix.startsWith(folder))) continue;
    const { value: first } = await reader.items({ path }).next();
    if (first === undefined || (first.kind === 'directory' && first.path === path))
      throw notStored(JSON.stringify(path));
  }
}

function notStored(what: string): Refusal {
  const message = `this version is incomplete, and lacks ${what}: read a complete version, or sync again`;
  return new Refusal(new CairnError('not_found', message, { reason: 'not_stored' }), {}, 410);
}
