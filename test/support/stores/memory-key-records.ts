// One node's key records, in memory.

import { Listeners } from '../../../src/base/async/listeners.js';
import { type BlobHash, type Digest, hashKey, toDigest } from '../../../src/base/digest.js';
import {
  type FoundKeyRecord,
  type KeyRecord,
  type LocalKeyRecordStore,
  writeMissing,
} from '../../../src/base/store/key-record-store.js';

export class MemoryKeyRecords implements LocalKeyRecordStore {
  readonly #listeners = new Listeners<[Digest]>();
  readonly #keyRecords = new Map<string, FoundKeyRecord>();
  #writes = 0;

  get count(): number {
    return this.#keyRecords.size;
  }

  async read(keys: readonly BlobHash[]): Promise<(Uint8Array | undefined)[]> {
    return keys.map((key) => this.#keyRecords.get(hashKey(key))?.bytes);
  }

  async write(keyRecords: readonly KeyRecord[], replaces?: Parameters<LocalKeyRecordStore['write']>[1]): Promise<void> {
    for (const keyRecord of keyRecords) {
      const known = this.#keyRecords.get(hashKey(keyRecord.key))?.bytes;
      if (known !== undefined && replaces?.(known, keyRecord) === false) continue;
      this.#keyRecords.set(hashKey(keyRecord.key), { ...keyRecord, version: `${++this.#writes}` });
      this.#listeners.emit(toDigest(keyRecord.key, keyRecord.bytes.length));
    }
  }

  keep(keyRecords: readonly KeyRecord[]): Promise<void> {
    return writeMissing(this, keyRecords);
  }

  written(_key: BlobHash, signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => signal.addEventListener('abort', () => resolve()));
  }

  onWritten(listener: (keyRecord: Digest) => void): void {
    this.#listeners.add(listener);
  }

  async list(after: BlobHash | undefined, limit: number, end?: BlobHash): Promise<FoundKeyRecord[]> {
    return [...this.#keyRecords.values()]
      .sort((a, b) => Buffer.compare(a.key, b.key))
      .filter(({ key }) => after === undefined || Buffer.compare(key, after) > 0)
      .filter(({ key }) => end === undefined || Buffer.compare(key, end) <= 0)
      .slice(0, limit);
  }

  async delete(keys: readonly BlobHash[]): Promise<boolean[]> {
    return keys.map((key) => this.#keyRecords.delete(hashKey(key)));
  }

  async drop(keyRecords: readonly FoundKeyRecord[], isHeld: (key: BlobHash) => boolean): Promise<number> {
    const stale = keyRecords.filter(
      ({ key, version }) => this.#keyRecords.get(hashKey(key))?.version === version && !isHeld(key),
    );
    await this.delete(stale.map(({ key }) => key));
    return stale.length;
  }
}
