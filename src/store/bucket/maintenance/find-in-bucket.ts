// Checks that blobs exist in the bucket without reading their bytes.

import type { BlobHash } from '../../../base/digest.js';
import { manifestNodes } from '../../../format/chunk/manifest-nodes.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import type { ChunkSource } from '../../cas/encoding/encodable-store.js';
import { findLargeObject, manifestAt } from '../blob-reader.js';
import { largeObjectBytes } from '../format/large-object.js';
import type { ObjectRows, Placed } from '../log/object-rows.js';
import type { ObjectCache } from '../read-cache/object-cache.js';

export interface FindInBucketDeps {
  readonly objects: Pick<ObjectStore, 'get'>;
  readonly cache: ObjectCache;
  readonly rows: ObjectRows;
  readonly chunks: ChunkSource;
}

/** Whether the blob exists where its row says. `missing`: the numbers of registered objects that the bucket lacks. */
export async function hasCopy(deps: FindInBucketDeps, hash: BlobHash, missing: ReadonlySet<number>): Promise<boolean> {
  const { objects, cache, rows } = deps;
  const row = rows.catalog.find(hash);
  if (row === undefined || row.damaged || missing.has(row.segment)) return false;
  const object = rows.object(row.segment);
  if (object === undefined) return false;
  if (!row.large) return row.encoding !== 'chunked' || hasChunks(deps, hash, { object, row }, missing);
  const large = await findLargeObject(cache, rows, hash);
  return large !== undefined && (await hasObject(objects, large.name, largeObjectBytes(large)));
}

/** A chunked record may outlive its chunks: they are collected once a later record has replaced it. */
async function hasChunks(deps: FindInBucketDeps, hash: BlobHash, placed: Placed, missing: ReadonlySet<number>) {
  const manifest = await manifestAt(deps.cache, hash, placed);
  if (manifest === undefined) return false;
  const open: ChunkSource['open'] = async (node) =>
    (await hasCopy(deps, node, missing)) ? deps.chunks.open(node) : undefined;
  for await (const { node } of manifestNodes({ open }, manifest.root)) {
    if (node === undefined) return false;
    for (const { digest } of 'chunks' in node ? node.chunks : []) {
      if (!(await hasCopy(deps, digest.hash, missing))) return false;
    }
  }
  return true;
}

/** Whether the object exists and has at least `bytes` bytes. */
export async function hasObject(objects: Pick<ObjectStore, 'get'>, name: string, bytes: number): Promise<boolean> {
  return (await objects.get(name, { start: bytes - 1, end: bytes }))?.length === 1;
}
