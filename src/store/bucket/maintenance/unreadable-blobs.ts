// The blobs in objects that the bucket refuses to read, as in an archive tier or under a disabled key. They may be intact, so they
// are not marked as damaged. A scrub continues after them, and leaves their list in the metadata for all servers.

import { type BlobHash, type Digest, hashHex, hashKey, hashOfKey, parseHash, toDigest } from '../../../base/digest.js';
import { errorReason } from '../../../base/errors.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import { decodeJsonRow, encodeJsonRow } from '../../../meta/json-row.js';
import { textKey } from '../../../meta/keys.js';
import type { KvStore, Operation } from '../../../meta/kv.js';
import type { LogObject, ObjectRows } from '../log/object-rows.js';

/** Further blobs are only counted. */
const listedCountMax = 1000;
const key = textKey('bucket/unreadable');
/** A scheduled scrub saves at most this many refused objects with its cursor. */
const savedCountMax = 4000;
export const savedRefusalsKey: Uint8Array = textKey('bucket/scrub-refusals');

export const refused = Symbol('refused');

export interface UnreadableList {
  readonly count: number;
  readonly listed: readonly Digest[];
}

interface Row {
  readonly began: number;
  readonly count: number;
  readonly blobs: readonly (readonly [hash: string, size: number])[];
}

interface SavedRow {
  readonly began: number;
  readonly objects: readonly string[];
  readonly large: readonly string[];
}

export const noUnreadable: UnreadableList = { count: 0, listed: [] };

/** Ignores a list from before `checkedSince`, which the scrub of an older release has left behind. */
export async function readUnreadable(kv: Pick<KvStore, 'get'>, checkedSince: number): Promise<UnreadableList> {
  const item = await kv.get(key);
  const row = item && (decodeJsonRow(item.value) as Row);
  if (row === undefined || row.began < checkedSince) return noUnreadable;
  return { count: row.count, listed: row.blobs.map(([hash, size]) => toDigest(parseHash(hash), size)) };
}

export interface RefusalsDeps {
  readonly objects: Pick<ObjectStore, 'get'>;
  readonly rows: Pick<ObjectRows, 'catalog' | 'objects'>;
  report(level: 'error', message: string, fields: { readonly err: unknown }): void;
}

/** The refusals of one scrub. */
export class Refusals {
  /** The names of log objects by their numbers, and the blobs with large objects by `hashKey`. */
  readonly #objects = new Map<number, string>();
  readonly #large = new Set<string>();

  constructor(private readonly deps: RefusalsDeps) {}

  get #isEmpty(): boolean {
    return this.#objects.size + this.#large.size === 0;
  }

  get canBeSaved(): boolean {
    return this.#objects.size + this.#large.size <= savedCountMax;
  }

  /** The change that saves the refusals with the cursor of a scheduled scrub. Undefined if there are none. */
  save(began: number): Operation | undefined {
    if (this.#isEmpty) return undefined;
    const large = [...this.#large].map((each) => hashHex(hashOfKey(each)));
    const row: SavedRow = { began, objects: [...this.#objects.values()], large };
    return { kind: 'put', key: savedRefusalsKey, value: encodeJsonRow({ version: 1, ...row }) };
  }

  /** Adds the refusals that the scrub which began then has saved. The index must be current. */
  resume(value: Uint8Array, began: number): void {
    const row = decodeJsonRow(value) as SavedRow;
    if (row.began !== began) return;
    const names = new Set(row.objects);
    for (const { name, number } of this.deps.rows.objects()) if (names.has(name)) this.#objects.set(number, name);
    for (const hex of row.large) this.#large.add(hashKey(parseHash(hex)));
  }

  /** Awaits the read of a log object or of a blob's large object. Any failure but a refusal of that object ends the scrub. */
  async record<T>(read: LogObject | BlobHash, reading: Promise<T>): Promise<T | typeof refused> {
    try {
      return await reading;
    } catch (err) {
      if (errorReason(err) !== 'bucket_refused') throw err;
      // With wrong credentials, the bucket also refuses to say that an object is absent.
      await this.deps.objects.get('probes/absent');
      if (this.#isEmpty)
        this.deps.report('error', 'the bucket refuses an object; `cairn scrub` lists its blobs', { err });
      if (read instanceof Uint8Array) this.#large.add(hashKey(read));
      else this.#objects.set(read.number, read.name);
      return refused;
    }
  }

  /** The change that belongs in the transaction that ends the scrub. One pass over the index serves all refused objects. */
  result(began: number): Operation {
    const blobs: [string, number][] = [];
    let count = 0;
    if (!this.#isEmpty) {
      this.deps.rows.catalog.table.forEach((hash, row) => {
        const isRefused = this.#objects.has(row.segment) || (row.large && this.#large.has(hashKey(hash)));
        if (isRefused && !row.damaged && !row.keyRecord && ++count <= listedCountMax)
          blobs.push([hashHex(hash), row.size]);
      });
    }
    if (count === 0) return { kind: 'delete', range: { start: key } };
    return { kind: 'put', key, value: encodeJsonRow({ version: 1, began, count, blobs }) };
  }
}
