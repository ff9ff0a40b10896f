// A reverse index from blobs to the cache keys that point to them. A cache key protects its blob from GC and from an
// unforced delete, but not from cache eviction.
//
// The first query scans all cache keys and keeps, per blob, the 32-bit key prefix of one of them. Later queries read
// only the records written since. If the indexed cache key was overwritten, the blob may have others, so the index is
// rebuilt.

import { type BlobHash, type Digest, hashesEqual, hashKey, hashLength, toHash } from '../../base/digest.js';
import { storeLimits } from '../../base/limits/store.js';
import type { ListableKeyRecords, ListedKeyRecord } from '../../base/store/key-record-store.js';
import { HashNumbers } from '../../store/gc/hash-set.js';
import type { Reachability } from '../../store/gc/reachability.js';
import type { Root } from '../../store/gc/root.js';
import { type CacheKeyName, decodeCacheKey, isCacheKey, type LiveCacheKey } from './cache-key.js';

/** Cache keys and aliases tracked since the last explicit delete. Beyond this, the next delete reads them all. */
const cacheKeysRememberedCountMax = 100_000;

type Needed = Pick<Reachability, 'find' | 'findUnreachable'>;

/** A blob and one of the cache keys that point to it. */
export interface ReferencedBlob extends CacheKeyName {
  readonly blob: BlobHash;
}

export class ReferencedBlobs {
  readonly #keyRecords: ListableKeyRecords;
  #marked: HashNumbers | undefined;
  /** The record keys of the cache keys written since the index was last updated, by `hashKey`. */
  readonly #unread = new Map<string, BlobHash>();
  /** The most recent query. Queries run one at a time. */
  #last: Promise<unknown> = Promise.resolve();

  constructor(keyRecords: ListableKeyRecords) {
    this.#keyRecords = keyRecords;
    keyRecords.onWritten((record) => this.#keyRecordWritten(record));
  }

  #keyRecordWritten({ hash, size }: Digest): void {
    if (this.#marked === undefined || !isCacheKey(size)) return;
    this.#unread.set(hashKey(hash), hash);
    // Too many writes without a query: drop the index, and let the next query rebuild it.
    if (this.#unread.size > cacheKeysRememberedCountMax) this.#forget();
  }

  #forget(): void {
    this.#marked = undefined;
    this.#unread.clear();
  }

  async find(blobs: readonly BlobHash[]): Promise<ReferencedBlob[]> {
    if (blobs.length === 0 || this.#keyRecords.count === 0) return [];
    const found = this.#last.then(() => this.#find(blobs));
    this.#last = found.catch(() => {});
    return found;
  }

  async #find(blobs: readonly BlobHash[]): Promise<ReferencedBlob[]> {
    const found: ReferencedBlob[] = [];
    for (let wanted = blobs; ; this.#forget()) {
      const marked = await this.#bringUpToDate();
      const stale: BlobHash[] = [];
      for (const blob of wanted) {
        const mark = marked.get(blob);
        if (mark === undefined) continue;
        const cacheKey = await this.#findMarked(blob, mark);
        if (cacheKey === undefined) stale.push(blob);
        else found.push(cacheKey);
      }
      if (stale.length === 0) return found;
      wanted = stale;
    }
  }

  /** Returns undefined if no cache key with this key prefix points to the blob. */
  async #findMarked(blob: BlobHash, mark: number): Promise<ReferencedBlob | undefined> {
    for await (const { key: recordKey, bytes } of this.#list(lastBefore(mark), 1)) {
      if (markOf(recordKey) !== mark) return undefined;
      const cacheKey = liveCacheKeyIn(bytes);
      if (cacheKey === undefined || !hashesEqual(cacheKey.blob.hash, blob)) continue;
      const { namespace, key } = cacheKey;
      return { blob, namespace, key };
    }
    return undefined;
  }

  async #bringUpToDate(): Promise<HashNumbers> {
    for (;;) {
      const marked = this.#marked ?? (await this.#markAll());
      const keys = [...this.#unread.values()];
      this.#unread.clear();
      const keyRecords = await this.#keyRecords.read(keys).catch((error: unknown) => {
        this.#forget();
        throw error;
      });
      for (const [i, key] of keys.entries()) addMark(marked, { key, bytes: keyRecords[i] });
      if (this.#marked === marked) return marked;
    }
  }

  async #markAll(): Promise<HashNumbers> {
    const marked = new HashNumbers();
    // Set this before the scan, so that concurrent writes are tracked.
    this.#marked = marked;
    try {
      for await (const record of this.#list(undefined, storeLimits.keyRecordsListedCountMax)) addMark(marked, record);
    } catch (error) {
      this.#forget();
      throw error;
    }
    return marked;
  }

  /** Yields the records after `after`, reading `limit` per call. */
  async *#list(after: BlobHash | undefined, limit: number): AsyncGenerator<ListedKeyRecord> {
    for (let from = after; ;) {
      const keyRecords = await this.#keyRecords.list(from, limit);
      yield* keyRecords;
      if (keyRecords.length < limit) return;
      from = keyRecords.at(-1)!.key;
    }
  }
}

function liveCacheKeyIn(bytes: Uint8Array | undefined): LiveCacheKey | undefined {
  const cacheKey = bytes && decodeCacheKey(bytes);
  return cacheKey?.blob && { ...cacheKey, blob: cacheKey.blob };
}

function addMark(marked: HashNumbers, { key, bytes }: ListedKeyRecord): void {
  const cacheKey = liveCacheKeyIn(bytes);
  if (cacheKey !== undefined) marked.set(cacheKey.blob.hash, markOf(key));
}

/** The first four bytes of a key, as a number. */
function markOf(key: BlobHash): number {
  return new DataView(key.buffer, key.byteOffset).getUint32(0);
}

/** The last key that sorts before all keys with this prefix. */
function lastBefore(mark: number): BlobHash | undefined {
  if (mark === 0) return undefined;
  const key = new Uint8Array(hashLength).fill(0xff);
  new DataView(key.buffer).setUint32(0, mark - 1);
  return toHash(key);
}

/** Extends `find` to treat cache keys as GC roots. */
export function withCacheKeys(needed: Needed, referenced: Pick<ReferencedBlobs, 'find'>): Needed {
  return {
    async find(blobs) {
      const found = await referenced.find(blobs);
      return new Map([
        ...found.map((cacheKey) => [hashKey(cacheKey.blob), rootOf(cacheKey)] as const),
        ...(await needed.find(blobs)),
      ]);
    },
    findUnreachable: (blobs, rest) => needed.findUnreachable(blobs, rest),
  };
}

function rootOf({ blob, namespace, key }: ReferencedBlob): Root {
  return {
    async mark(marks) {
      marks.add(blob);
      return true;
    },
    label: async () => ({ kind: 'reference', name: namespace, item: key }),
  };
}
