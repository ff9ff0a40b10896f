// An object store in memory.

import { throwIfCanceled } from '../../../src/base/async/interruptible.js';
import { concatBytes } from '../../../src/base/bytes.js';
import { assert, CairnError } from '../../../src/base/errors.js';
import { bucketLimits } from '../../../src/base/limits/bucket.js';
import type { ByteRange } from '../../../src/base/range.js';
import type {
  GetOptions,
  ObjectCallOptions,
  ObjectStore,
  ReadPart,
  StoredObject,
} from '../../../src/lib/object-store/object-store.js';

export class MemoryObjectStore implements ObjectStore {
  /** The bucket. Stores that share it act as clients of one server. */
  readonly objects: Map<string, Uint8Array>;
  #closed = false;

  constructor(objects: Map<string, Uint8Array> = new Map()) {
    this.objects = objects;
  }

  async put(name: string, pieces: readonly Uint8Array[], { signal }: ObjectCallOptions = {}): Promise<void> {
    this.#refuse(signal);
    this.objects.set(name, new Uint8Array(concatBytes(pieces)));
  }

  async putLarge(name: string, sizeBytes: number, read: ReadPart, { signal }: ObjectCallOptions = {}): Promise<void> {
    this.#refuse(signal);
    const pieces: Uint8Array[] = [];
    for await (const piece of read(0, sizeBytes)) {
      this.#refuse(signal);
      pieces.push(new Uint8Array(piece));
    }
    const bytes = concatBytes(pieces);
    assert(bytes.length === sizeBytes, `expected ${sizeBytes} bytes, got ${bytes.length}`);
    this.objects.set(name, bytes);
  }

  async get(name: string, range?: ByteRange, { signal, into }: GetOptions = {}): Promise<Uint8Array | undefined> {
    this.#refuse(signal);
    assert(range === undefined || range.start < range.end, 'a range is not empty');
    const found = this.objects.get(name);
    const bytes = found && (range ? found.subarray(range.start, range.end) : found);
    if (bytes && bytes.length > bucketLimits.objectReadBytesMax)
      throw new CairnError('too_large', `${name} is too large`);
    if (bytes === undefined || bytes.length !== into?.length) return bytes && new Uint8Array(bytes);
    into.set(bytes);
    return into;
  }

  async *list(prefix: string): AsyncGenerator<StoredObject> {
    this.#refuse();
    // Reverse order, so that no caller relies on the sorted order that most servers return.
    const names = [...this.objects.keys()]
      .filter((name) => name.startsWith(prefix))
      .sort()
      .reverse();
    for (const name of names) {
      const bytes = this.objects.get(name);
      if (bytes !== undefined) yield { name, sizeBytes: bytes.length };
    }
  }

  async delete(names: readonly string[]): Promise<void> {
    this.#refuse();
    for (const name of names) this.objects.delete(name);
  }

  async deleteUnfinished(): Promise<void> {
    this.#refuse();
  }

  async close(): Promise<void> {
    this.#closed = true;
  }

  #refuse(signal?: AbortSignal): void {
    if (this.#closed) throw new CairnError('unavailable', 'the object store is closed');
    throwIfCanceled(signal);
  }
}
