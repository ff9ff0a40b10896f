// Scrubbing of a bucket: reads every blob, bypassing the cache, and verifies its checksums and hash. It
// proceeds by object, since small blobs share objects. A damaged blob counts as missing on all nodes from then on. A
// blob marked as damaged that is intact again, as after its object was undeleted, is stored again from those bytes.
// A chunked blob has only its record to verify, since its chunks are blobs.

import { throwIfCanceled } from '../../../base/async/interruptible.js';
import { type BlobHash, formatHash, hashesEqual, toDigest } from '../../../base/digest.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { taskLimits } from '../../../base/limits/task.js';
import type { BlobStore } from '../../../base/store/blob-store.js';
import { kib } from '../../../base/units.js';
import { createHasher } from '../../../lib/blake3/hasher.js';
import type { NewRecord } from '../../../lib/log/record.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import type { BlobRow } from '../../cas/rows/blob-table.js';
import type { Scrubbed, ScrubOptions } from '../../cas/scrub/scrubber.js';
import { isLoss, openRecord } from '../blob-reader.js';
import type { ScrubCursor } from '../format/commit-log-rows.js';
import { decodeLargeObjectRecord } from '../format/large-object.js';
import { Contents } from '../format/log-object.js';
import { recordIn } from '../format/record-in.js';
import type { LogObject, ObjectRows, Placed } from '../log/object-rows.js';
import type { OpenReads } from '../log/open-reads.js';
import type { ObjectCache } from '../read-cache/object-cache.js';
import { readUncached } from './read-uncached.js';
import { type Refusals, refused } from './unreadable-blobs.js';

/** For the rate limit of a scheduled scrub, each blob that it lists or checks counts as this many more bytes. */
const bucketScrubBlobBytes = kib;

export interface ObjectScrubberDeps {
  readonly objects: Pick<ObjectStore, 'get'>;
  readonly cache: ObjectCache;
  readonly rows: ObjectRows;
  readonly reads: OpenReads;
  /** Marks the copy as damaged. Returns `unavailable` if the session has ended, leaving the damage unconfirmed. */
  readonly damaged: (hash: BlobHash, row: BlobRow, error: unknown) => Promise<CairnError>;
  /** Undefined for a check that fails at the first object that the bucket refuses to read. */
  readonly refusals?: Refusals | undefined;
  /** Undefined for a check that changes nothing. */
  readonly storeAgain?: BlobStore['write'] | undefined;
}

/** Slows down and stops a background scrub. */
export interface Pacing {
  readonly signal: AbortSignal;
  /** Awaited after this many bytes were checked. Throws to stop the scrub. */
  pause(bytes: number): Promise<void>;
}

export class ObjectScrubber {
  constructor(private readonly deps: ObjectScrubberDeps) {}

  /** Fails with `canceled` if the signal aborts. Damaged blobs count as missing by the time this resolves. */
  async scrub({ signal, onProgress = () => {} }: ScrubOptions): Promise<Scrubbed> {
    let total: Scrubbed = { blobs: 0, bytes: 0, damaged: 0, unreadable: 0 };
    const release = this.deps.reads.begin();
    try {
      for (const object of [...this.deps.rows.objects()]) {
        throwIfCanceled(signal);
        for await (const { row, isDamaged } of this.#checkObject(object)) {
          throwIfCanceled(signal);
          const { blobs, bytes, damaged } = total;
          // As in the store's usage, a chunk's bytes count with the blob that it was cut from.
          const size = row.collectable === 'chunk' ? 0 : row.size;
          total = { ...total, blobs: blobs + 1, bytes: bytes + size, damaged: damaged + Number(isDamaged) };
          onProgress(total);
        }
      }
      return total;
    } finally {
      release();
    }
  }

  /**
   * A resumable scrub, which yields its cursor after each step. It skips a log object that a pack has replaced meanwhile,
   * since the packer verified its records. Packing moves the records of large blobs without reading their objects, so
   * those are checked afterwards, by hash. It may run for days, and so holds no read watermark: `damaged` ignores a copy
   * that was moved or deleted during its check.
   */
  async *scrubFrom(cursor: ScrubCursor, pacing: Pacing): AsyncGenerator<ScrubCursor> {
    const { rows } = this.deps;
    const left = typeof cursor === 'number' ? [...rows.objects()].filter(({ position }) => position >= cursor) : [];
    for (const object of left.sort((a, b) => a.position - b.position)) {
      if (!rows.has(object.name)) continue;
      yield object.position;
      await pacing.pause(Math.max(0, object.bytes - rows.catalog.usage.blobBytes(object.number)));
      for await (const _ of this.#checkObject(object, pacing)) await pacing.pause(bucketScrubBlobBytes);
    }
    for (let after = typeof cursor === 'number' ? undefined : cursor; ;) {
      const listed = await rows.catalog.list({ after, limit: taskLimits.scrubListCountMax });
      await rows.catalog.preload(listed.map(({ hash }) => hash));
      for (const { hash } of listed) {
        await pacing.pause(bucketScrubBlobBytes);
        await this.#unlessRefused(hash, this.#checkLarge(hash, pacing));
        yield hash;
        after = hash;
      }
      if (listed.length < taskLimits.scrubListCountMax) return;
    }
  }

  #unlessRefused<T>(read: LogObject | BlobHash, reading: Promise<T>): Promise<T | typeof refused> {
    return this.deps.refusals?.record(read, reading) ?? reading;
  }

  async #checkLarge(hash: BlobHash, pacing: Pacing): Promise<void> {
    const { cache, rows, damaged } = this.deps;
    let mismatch: { readonly name: string; readonly error: unknown } | undefined;
    // Repeats if the record has moved before the damage was marked, but reads each large object only once.
    for (let placed = rows.placed(hash); placed?.row.large && !placed.row.damaged; placed = rows.placed(hash)) {
      const { object, row } = placed;
      const record = await readRecord(cache, placed);
      if (record !== undefined) {
        const { name } = decodeLargeObjectRecord(record);
        if (mismatch?.name !== name) mismatch = { name, error: await this.#findMismatch(record, hash, row, pacing) };
      }
      const error = record ? mismatch?.error : new CairnError('corrupt', `${object.name} is damaged at ${row.offset}`);
      if (error === undefined) return;
      const marked = await damaged(hash, row, error);
      if (errorCode(marked) === 'unavailable') throw marked;
      if (rows.isAt(hash, row)) return;
    }
  }

  /** Yields a result for each blob whose row points into the object. With `pacing`, it reads no large object. */
  async *#checkObject(
    object: LogObject,
    pacing?: Pacing,
  ): AsyncGenerator<{ readonly row: BlobRow; readonly isDamaged: boolean }> {
    const { objects, rows, damaged } = this.deps;
    const errors: Promise<CairnError>[] = [];
    const bytes = await this.#unlessRefused(object, objects.get(object.name, undefined, pacing));
    if (bytes === refused) return;
    const contents = bytes && readContents(object.name, bytes);
    if (contents !== undefined) await rows.preload([contents]);
    for (const { hash, row } of contents === undefined ? this.#rowsInto(object) : entriesOf(contents, object, rows)) {
      if (row.damaged) {
        const recovering = contents && !pacing && this.#unlessRefused(hash, this.#recover(object, bytes!, hash, row));
        if ((await recovering) === true) yield { row, isDamaged: false };
        continue;
      }
      const failure =
        contents && (await this.#unlessRefused(hash, this.#findDamage(object, bytes!, hash, row, pacing)));
      if (failure === refused) continue;
      const error =
        contents === undefined ? new CairnError('corrupt', `${object.name} is missing or damaged`) : failure;
      if (error !== undefined) {
        const marked = damaged(hash, row, error);
        marked.catch(() => {});
        errors.push(marked);
      }
      yield { row, isDamaged: error !== undefined };
    }
    for (const error of await Promise.all(errors)) if (errorCode(error) === 'unavailable') throw error;
  }

  /** Stores a blob again that is marked as damaged but intact. Returns whether it did. */
  async #recover(object: LogObject, bytes: Uint8Array, hash: BlobHash, row: BlobRow): Promise<boolean> {
    const { objects, rows, storeAgain } = this.deps;
    // The check of chunk claims repairs chunked blobs.
    if (storeAgain === undefined || row.encoding === 'chunked') return false;
    if ((await this.#findDamage(object, bytes, hash, row)) !== undefined) return false;
    const pieces = readUncached(objects, recordIn(bytes, row.offset, object.name)!, row);
    async function* source() {
      yield* pieces;
      if (!rows.isAt(hash, row)) throw new CairnError('conflict', 'the blob was deleted or stored again meanwhile');
    }
    try {
      await storeAgain(source(), { expect: toDigest(hash, row.size), collectable: row.collectable });
      return true;
    } catch (error) {
      if (['conflict', 'corrupt', 'digest_mismatch'].includes(errorCode(error))) return false;
      throw error;
    }
  }

  /** The fallback for an object whose table of contents is unreadable. */
  *#rowsInto({ number }: LogObject): Generator<{ readonly hash: BlobHash; readonly row: BlobRow }> {
    const found: { readonly hash: BlobHash; readonly row: BlobRow }[] = [];
    this.deps.rows.catalog.table.forEach((hash, row) => {
      if (row.segment === number) found.push({ hash, row });
    });
    yield* found;
  }

  async #findDamage(
    object: LogObject,
    bytes: Uint8Array,
    hash: BlobHash,
    row: BlobRow,
    pacing?: Pacing,
  ): Promise<unknown> {
    const record = recordIn(bytes, row.offset, object.name);
    if (record === undefined) return new CairnError('corrupt', `${object.name} is damaged at ${row.offset}`);
    if (row.encoding === 'chunked' || (pacing && row.large)) return undefined;
    return this.#findMismatch(record, hash, row, pacing);
  }

  async #findMismatch(record: NewRecord, hash: BlobHash, row: BlobRow, pacing: Pacing | undefined): Promise<unknown> {
    const get: ObjectStore['get'] = (name, range) => this.deps.objects.get(name, range, pacing);
    const hasher = createHasher();
    try {
      for await (const piece of readUncached({ get }, record, row)) {
        hasher.update(piece);
        if (pacing) await pacing.pause(piece.length);
      }
    } catch (error) {
      hasher.discard();
      if (errorCode(error) === 'corrupt') return error;
      throw error;
    }
    if (hashesEqual(hasher.digest().hash, hash)) return undefined;
    return new CairnError('corrupt', `${formatHash(hash)} does not match its hash in the bucket`);
  }
}

/** Undefined if the record is unreadable both in the cache and in the bucket. */
async function readRecord(cache: ObjectCache, placed: Placed, isRetry = false): Promise<NewRecord | undefined> {
  try {
    const record = await openRecord(cache, placed);
    const { type, version, meta, payloadBytes } = record;
    return { type, version, meta, payload: await record.read({ start: 0, end: payloadBytes }) };
  } catch (error) {
    if (!isLoss(error)) throw error;
    cache.forget(placed.object.name);
    return isRetry ? undefined : readRecord(cache, placed, true);
  }
}

function readContents(name: string, bytes: Uint8Array): Contents | undefined {
  try {
    return new Contents(name, bytes);
  } catch {
    return undefined;
  }
}

function* entriesOf(
  contents: Contents,
  { number }: LogObject,
  { catalog }: ObjectRows,
): Generator<{ readonly hash: BlobHash; readonly row: BlobRow }> {
  for (const entry of contents.entries()) {
    if (entry.kind !== 'packed' && entry.kind !== 'large') continue;
    const row = catalog.find(entry.hash);
    if (row?.segment === number && row.offset === entry.offset) yield { hash: entry.hash, row };
  }
}
