// Lets deletions succeed while the bucket refuses writes, as a full one does. A log object without blobs is only a
// table of contents, which fits in its metadata row. The object is uploaded once the bucket accepts writes again.

import { bucketLimits } from '../../../base/limits/bucket.js';
import { kib } from '../../../base/units.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import type { KvStore } from '../../../meta/kv.js';
import { decodeObjectRow, objectKey } from '../format/commit-log-rows.js';
import type { EncodedObject } from '../format/log-object.js';
import type { ObjectRows } from './object-rows.js';
import type { OpenReads } from './open-reads.js';

/** If the bucket rejects an object that has no blobs, it is stored in the metadata instead, up to this size. */
const bucketInlineObjectBytesMax = 512 * kib;

/** The whole object, if its row holds all of it. */
export async function readInlineObject(kv: Pick<KvStore, 'get'>, name: string): Promise<Uint8Array | undefined> {
  const item = await kv.get(objectKey(name));
  const row = item && decodeObjectRow(name, item);
  return row?.contents?.length === row?.bytes ? row?.contents : undefined;
}

export interface InlineObjectsDeps {
  readonly kv: Pick<KvStore, 'get'>;
  readonly objects: Pick<ObjectStore, 'put'>;
  readonly rows: Pick<ObjectRows, 'has'>;
  readonly reads: Pick<OpenReads, 'begin'>;
}

export class InlineObjects {
  readonly #names = new Set<string>();

  constructor(private readonly deps: InlineObjectsDeps) {}

  /** False if the bucket refused an object without blobs. The caller must then inline it in its row and call `add`. */
  async put(name: string, { bytes, contents }: EncodedObject): Promise<boolean> {
    try {
      await this.deps.objects.put(name, [bytes]);
      return true;
    } catch (error) {
      if (bytes.length > Math.min(contents.length, bucketInlineObjectBytesMax)) throw error;
      return false;
    }
  }

  /** Queues a registered object for upload. If the queue is full, a later inventory finds the object. */
  add(name: string): void {
    if (this.#names.size < bucketLimits.bucketGarbageCountMax) this.#names.add(name);
  }

  get pendingCount(): number {
    return this.#names.size;
  }

  async save(onProgress: () => void): Promise<void> {
    const { kv, objects, rows, reads } = this.deps;
    for (const name of this.#names) {
      // A pack may replace the object meanwhile. Its deletion must wait, or this upload would bring it back.
      const release = reads.begin();
      try {
        const bytes = rows.has(name) ? await readInlineObject(kv, name) : undefined;
        if (bytes !== undefined) await objects.put(name, [bytes]);
      } finally {
        release();
      }
      this.#names.delete(name);
      onProgress();
    }
  }
}
