// On-demand scrubbing of a bucket: reads every blob, bypassing the cache, and verifies its checksums and hash. It
// proceeds by object, since small blobs share objects. A damaged blob counts as missing on all nodes from then on. A
// blob marked as damaged that is intact again, as after its object was undeleted, is stored again from those bytes.
// A chunked blob has only its record to verify, since its chunks are blobs.

import { throwIfCanceled } from '../../../base/async/interruptible.js';
import type { BlobStore } from '../../../base/blob-store.js';
import type { BlobHash } from '../../../base/digest.js';
import { formatHash, hashesEqual, toDigest } from '../../../base/digest.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { createHasher } from '../../../lib/blake3/hasher.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import type { BlobRow } from '../../cas/rows/blob-table.js';
import type { Scrubbed, ScrubOptions } from '../../cas/scrub/scrubber.js';
import { Contents } from '../format/log-object.js';
import { recordIn } from '../format/record-in.js';
import type { LogObject, ObjectRows } from '../log/object-rows.js';
import type { OpenReads } from '../log/open-reads.js';
import { readUncached } from './read-uncached.js';

export interface ObjectScrubberDeps {
  readonly objects: Pick<ObjectStore, 'get'>;
  readonly rows: ObjectRows;
  readonly reads: OpenReads;
  /** Marks the copy as damaged. Returns `unavailable` if the session has ended, leaving the damage unconfirmed. */
  readonly damaged: (hash: BlobHash, row: BlobRow, error: unknown) => Promise<CairnError>;
  /** Undefined for a check that changes nothing. */
  readonly storeAgain?: BlobStore['write'] | undefined;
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

  /** Yields a result for each blob whose row points into the object. */
  async *#checkObject(object: LogObject): AsyncGenerator<{ readonly row: BlobRow; readonly isDamaged: boolean }> {
    const { objects, rows, damaged } = this.deps;
    const errors: Promise<CairnError>[] = [];
    const bytes = await objects.get(object.name);
    const contents = bytes && readContents(object.name, bytes);
    for (const { hash, row } of contents === undefined ? this.#rowsInto(object) : entriesOf(contents, object, rows)) {
      if (row.damaged) {
        if (contents && (await this.#recover(object, bytes!, hash, row))) yield { row, isDamaged: false };
        continue;
      }
      const failure = contents && (await this.#findDamage(object, bytes!, hash, row));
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

  async #findDamage(object: LogObject, bytes: Uint8Array, hash: BlobHash, row: BlobRow): Promise<unknown> {
    const record = recordIn(bytes, row.offset, object.name);
    if (record === undefined) return new CairnError('corrupt', `${object.name} is damaged at ${row.offset}`);
    if (row.encoding === 'chunked') return undefined;
    const hasher = createHasher();
    try {
      for await (const piece of readUncached(this.deps.objects, record, row)) hasher.update(piece);
    } catch (error) {
      hasher.discard();
      if (errorCode(error) === 'corrupt') return error;
      throw error;
    }
    if (hashesEqual(hasher.digest().hash, hash)) return undefined;
    return new CairnError('corrupt', `${formatHash(hash)} does not match its hash in the bucket`);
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
