// Checks that blobs exist in the bucket without reading their bytes.

import type { BlobHash } from '../../../base/digest.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import { findLargeObject } from '../blob-reader.js';
import { largeObjectBytes } from '../format/large-object.js';
import type { ObjectRows } from '../log/object-rows.js';
import type { ObjectCache } from '../read-cache/object-cache.js';

export interface FindInBucketDeps {
  readonly objects: Pick<ObjectStore, 'get'>;
  readonly cache: ObjectCache;
  readonly rows: ObjectRows;
}

/** Whether the blob exists where its row says. `missing`: the numbers of registered objects that the bucket lacks. */
export async function hasCopy(deps: FindInBucketDeps, hash: BlobHash, missing: ReadonlySet<number>): Promise<boolean> {
  const { objects, cache, rows } = deps;
  const row = rows.catalog.find(hash);
  if (row === undefined || row.damaged || missing.has(row.segment)) return false;
  if (!row.large) return rows.object(row.segment) !== undefined;
  const large = await findLargeObject(cache, rows, hash);
  return large !== undefined && (await hasObject(objects, large.name, largeObjectBytes(large)));
}

/** Whether the object exists and has at least `bytes` bytes. */
export async function hasObject(objects: Pick<ObjectStore, 'get'>, name: string, bytes: number): Promise<boolean> {
  return (await objects.get(name, { start: bytes - 1, end: bytes }))?.length === 1;
}
