// The blobs in objects that the bucket refuses to read, as in an archive tier or under a disabled key. They may be intact, so they
// are not marked as damaged. Only the server that has scrubbed them knows them, until its session ends.

import { type BlobHash, type Digest, hashKey, toDigest } from '../../../base/digest.js';
import type { LogObject, ObjectRows } from '../log/object-rows.js';

/** Further blobs are only counted. */
const listedCountMax = 10_000;

export interface UnreadableList {
  readonly count: number;
  readonly listed: readonly Digest[];
}

export class UnreadableBlobs {
  /** As of the end of the last scrub. */
  found: UnreadableList = { count: 0, listed: [] };
  /** The log objects, by number, and the blobs whose large objects were refused, by `hashKey`. */
  readonly #objects = new Set<number>();
  readonly #large = new Set<string>();

  constructor(
    private readonly rows: Pick<ObjectRows, 'catalog'>,
    private readonly onFirst: (error: unknown) => void,
  ) {}

  /** Records the outcome of reading a log object, or a blob's large object. `refusal` is undefined if the read succeeded. */
  record(read: LogObject | BlobHash, refusal: unknown): void {
    const isClean = this.#objects.size + this.#large.size === 0;
    if (isClean && refusal === undefined) return;
    if (isClean) this.onFirst(refusal);
    const action = refusal === undefined ? 'delete' : 'add';
    if (read instanceof Uint8Array) this.#large[action](hashKey(read));
    else this.#objects[action](read.number);
  }

  /** Call it at the end of a scrub. One pass over the index serves all refused objects. */
  update(): void {
    const listed: Digest[] = [];
    let count = 0;
    if (this.#objects.size + this.#large.size > 0) {
      this.rows.catalog.table.forEach((hash, row) => {
        const isRefused = this.#objects.has(row.segment) || (row.large && this.#large.has(hashKey(hash)));
        if (isRefused && !row.damaged && !row.keyRecord && ++count <= listedCountMax)
          listed.push(toDigest(hash.slice() as BlobHash, row.size));
      });
    }
    if (count === 0) for (const set of [this.#objects, this.#large]) set.clear();
    this.found = { count, listed };
  }
}
