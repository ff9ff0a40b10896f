// Adds log objects to a bucket directly, without a server.

import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import type { ObjectStore } from '../../../src/lib/object-store/object-store.js';
import type { KvStore } from '../../../src/meta/kv.js';
import { encodeObjectRow, objectKey } from '../../../src/store/bucket/format/commit-log-rows.js';
import { encodeLogObject, type LogItem } from '../../../src/store/bucket/format/log-object.js';
import { packedBlobRecord } from '../../../src/store/cas/rows/blob-records.js';

export interface Engines {
  readonly objects: Pick<ObjectStore, 'put'>;
  readonly kv: Pick<KvStore, 'txn'>;
}

/** A log object item that holds a small blob. */
export function blobItem(bytes: Uint8Array): LogItem {
  const { hash, size } = digestBlob(bytes);
  return { entry: { kind: 'packed', hash, size, collectable: undefined }, record: packedBlobRecord(hash, bytes) };
}

/** Adds an object to the bucket and appends it to the commit log, as a node that has since gone might have done. */
export async function plantObject({ objects, kv }: Engines, name: string, items: readonly LogItem[]): Promise<void> {
  const { bytes, contents } = encodeLogObject(name, { revision: 0, replaces: [] }, items);
  await objects.put(name, [bytes]);
  const row = { bytes: bytes.length, contentsBytes: contents.length, contents: undefined, packedAt: undefined };
  await kv.txn({ success: [{ kind: 'put', key: objectKey(name), value: encodeObjectRow(row) }] });
}
