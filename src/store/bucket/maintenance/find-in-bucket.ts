// Finds out whether blobs are in the bucket, without reading them.

import type { BlobHash } from '../../../base/digest.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import { findOwnObject } from '../blob-reader.js';
import type { ObjectCache } from '../cache/object-cache.js';
import type { ObjectRows } from '../log/object-rows.js';

export interface FindCopyDeps {
  readonly objects: Pick<ObjectStore, 'get'>;
  readonly cache: ObjectCache;
  readonly rows: ObjectRows;
}

/** Whether there is a copy where the blob's row says. `missing`: numbers of objects that are named, and not there. */
export async function hasCopy(deps: FindCopyDeps, hash: BlobHash, missing: ReadonlySet<number>): Promise<boolean> {
  const { objects, cache, rows } = deps;
  const row = rows.catalog.find(hash);
  if (row === undefined || row.damaged || missing.has(row.segment)) return false;
  if (!row.large) return rows.object(row.segment) !== undefined;
  const own = await findOwnObject(cache, rows, hash);
  return own !== undefined && (await hasObject(objects, own, row.size));
}

/** Whether the object is there, and has as many bytes at least. */
export async function hasObject(objects: Pick<ObjectStore, 'get'>, name: string, bytes: number): Promise<boolean> {
  return (await objects.get(name, { start: bytes - 1, end: bytes }))?.length === 1;
}
