// A reverse index from blobs to the references that point to them. A reference protects its blob from GC and from an
// unforced delete, but not from cache eviction.
//
// The first query scans all references and keeps, per blob, the 32-bit key prefix of one of them. Later queries read
// only the records written since. If the indexed reference was overwritten, the blob may have others, so the index is
// rebuilt.

import { type BlobHash, type Digest, hashesEqual, hashKey, hashLength, toHash } from '../../base/digest.js';
import type { ListableKeyRecords, ListedKeyRecord } from '../../base/key-record-store.js';
import { limits } from '../../base/limits.js';
import { HashNumbers } from '../../store/gc/hash-set.js';
import type { Reachability } from '../../store/gc/reachability.js';
import type { Root } from '../../store/gc/root.js';
import { decodeReference, isReference, type LiveReference, type ReferenceName } from './reference.js';

type Needed = Pick<Reachability, 'find' | 'findUnreachable'>;

/** A blob and one of the references that point to it. */
export interface ReferencedBlob extends ReferenceName {
  readonly blob: BlobHash;
}

export class ReferencedBlobs {
  readonly #keyRecords: ListableKeyRecords;
  #marked: HashNumbers | undefined;
  /** The keys of references written since the index was last updated, by `hashKey`. */
  readonly #unread = new Map<string, BlobHash>();
  /** The most recent query. Queries run one at a time. */
  #last: Promise<unknown> = Promise.resolve();

  constructor(keyRecords: ListableKeyRecords) {
    this.#keyRecords = keyRecords;
    keyRecords.onWritten((record) => this.#keyRecordWritten(record));
  }

  #keyRecordWritten({ hash, size }: Digest): void {
    if (this.#marked === undefined || !isReference(size)) return;
    this.#unread.set(hashKey(hash), hash);
    // Too many writes without a query: drop the index, and let the next query rebuild it.
    if (this.#unread.size > limits.referencesRememberedCountMax) this.#forget();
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
        const reference = await this.#findMarked(blob, mark);
        if (reference === undefined) stale.push(blob);
        else found.push(reference);
      }
      if (stale.length === 0) return found;
      wanted = stale;
    }
  }

  /** Returns undefined if no reference with this key prefix points to the blob. */
  async #findMarked(blob: BlobHash, mark: number): Promise<ReferencedBlob | undefined> {
    for await (const { key: recordKey, bytes } of this.#list(lastBefore(mark), 1)) {
      if (markOf(recordKey) !== mark) return undefined;
      const reference = liveReferenceIn(bytes);
      if (reference === undefined || !hashesEqual(reference.blob.hash, blob)) continue;
      const { namespace, key } = reference;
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
      for await (const record of this.#list(undefined, limits.keyRecordsListedCountMax)) addMark(marked, record);
    } catch (error) {
      this.#forget();
      throw error;
    }
    return marked;
  }

  /** Yields the records after `after`, reading `limit` per call. */
  async *#list(after: BlobHash | undefined, limit: number): AsyncGenerator<ListedKeyRecord> {
    for (let from = after; ; ) {
      const keyRecords = await this.#keyRecords.list(from, limit);
      yield* keyRecords;
      if (keyRecords.length < limit) return;
      from = keyRecords.at(-1)!.key;
    }
  }
}

function liveReferenceIn(bytes: Uint8Array | undefined): LiveReference | undefined {
  const reference = bytes && decodeReference(bytes);
  return reference?.blob && { ...reference, blob: reference.blob };
}

function addMark(marked: HashNumbers, { key, bytes }: ListedKeyRecord): void {
  const reference = liveReferenceIn(bytes);
  if (reference !== undefined) marked.set(reference.blob.hash, markOf(key));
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

/** Extends `find` to treat references as GC roots. */
export function withReferences(needed: Needed, referenced: Pick<ReferencedBlobs, 'find'>): Needed {
  return {
    async find(blobs) {
      const found = await referenced.find(blobs);
      return new Map([
        ...found.map((reference) => [hashKey(reference.blob), rootOf(reference)] as const),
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
    describe: async () => `the reference ${JSON.stringify(key)} in ${JSON.stringify(namespace)}`,
  };
}
