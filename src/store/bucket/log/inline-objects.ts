// Lets deletions succeed while the bucket refuses writes, as a full one does. An object of the log without blobs is no more than its
// contents, which its row in the metadata can hold. The bucket gets the object when it accepts writes again.

import { limits } from '../../../base/limits.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import type { KvStore } from '../../../meta/kv.js';
import { decodeObjectRow, objectKey } from '../format/commit-log-rows.js';
import type { EncodedObject } from '../format/log-object.js';
import type { ObjectRows } from './object-rows.js';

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
}

export class InlineObjects {
  readonly #deps: InlineObjectsDeps;
  readonly #names = new Set<string>();

  constructor(deps: InlineObjectsDeps) {
    this.#deps = deps;
  }

  /** Returns false if the bucket has not taken an object without blobs. Its row must then hold its contents, and `add` must follow. */
  async put(name: string, { bytes, contents }: EncodedObject): Promise<boolean> {
    try {
      await this.#deps.objects.put(name, [bytes]);
      return true;
    } catch (error) {
      if (bytes.length > Math.min(contents.length, limits.bucketInlineObjectBytesMax)) throw error;
      return false;
    }
  }

  /** The metadata names this object, and the bucket does not have it yet. An inventory finds those that do not fit in here. */
  add(name: string): void {
    if (this.#names.size < limits.bucketGarbageCountMax) this.#names.add(name);
  }

  async save(): Promise<void> {
    const { kv, objects, rows } = this.#deps;
    for (const name of this.#names) {
      const bytes = rows.has(name) ? await readInlineObject(kv, name) : undefined;
      if (bytes !== undefined) await objects.put(name, [bytes]);
      this.#names.delete(name);
    }
  }
}
