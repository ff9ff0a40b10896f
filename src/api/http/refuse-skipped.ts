// Refuses the reads of an incomplete version that would pass for whole ones. Readers take a 404, or a listing without a
// file, for a file that never existed, and Zarr fills such a chunk with zeros. SDKs do not retry a 410.

import { CairnError } from '../../base/errors.js';
import { anyPath, mayBeSkipped, type TreeOmissions, unreadWithin } from '../../base/names/tree-omissions.js';
import { Refusal } from './response.js';

/** For a path that the tree lacks. Throws a `Refusal` if the sync may have skipped it. */
export function refuseSkipped(omissions: TreeOmissions | undefined, path: string): void {
  if (mayBeSkipped(omissions, path)) throw notStored(JSON.stringify(path));
}

/** For a listing, an archive or a copy. Throws a `Refusal` if it would omit an unread path; see `unreadWithin`. */
export function refusePartial(omissions: TreeOmissions | undefined, prefixes: readonly string[]): void {
  const [path] = unreadWithin(omissions, prefixes);
  if (path !== undefined) throw notStored(path === anyPath ? 'more paths than it can list' : JSON.stringify(path));
}

function notStored(what: string): Refusal {
  const message = `this version is incomplete, and lacks ${what}: read a complete version, or sync again`;
  return new Refusal(new CairnError('not_found', message, { reason: 'not_stored' }), {}, 410);
}
