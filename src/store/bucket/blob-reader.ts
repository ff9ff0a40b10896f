// Opens blobs where their rows say that they are, and reads them by way of the cache. Every read checks the checksums of the blocks that
// it touches. What does not match is fetched again from the bucket; only what is wrong there, too, is damaged.

import type { BlobHandle } from '../../base/blob-store.js';
import { type BlobHash, type Digest, formatHash, hashesEqual } from '../../base/digest.js';
import { assert, CairnError, errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { ByteRange } from '../../base/range.js';
import { RecordReader } from '../../lib/log/record-reader.js';
import { LargeFile } from '../cas/files/large-file.js';
import { blobRecordBytes, decodeBlobRecord } from '../cas/rows/blob-records.js';
import type { BlobRow } from '../cas/rows/blob-table.js';
import type { ObjectCache } from './cache/object-cache.js';
import { decodeOwnObject } from './format/large-object.js';
import { objectChecksum } from './format/log-object.js';
import type { LogObject, ObjectRows } from './log/object-rows.js';

/** A blob that is open at one place. */
interface OpenPlace {
  readonly digest: Digest;
  /** Names of the objects that it is read from. */
  readonly objects: readonly string[];
  read(range: ByteRange, scratch: Uint8Array | undefined): Promise<Uint8Array>;
  close(): Promise<void>;
}

/** What stands behind a wrong or missing object. */
export function isLoss(error: unknown): boolean {
  return ['corrupt', 'not_found'].includes(errorCode(error));
}

export async function openPlace(
  cache: ObjectCache,
  object: LogObject,
  hash: BlobHash,
  row: BlobRow,
): Promise<OpenPlace> {
  const source = {
    saltChecksum: objectChecksum(object.name),
    file: cache.fileOf(object.name, object.bytes, true),
    end: object.bytes,
    acquire() {},
    release: async () => {},
  };
  const record = await RecordReader.open(source, row.offset, blobRecordBytes(row));
  if (row.large) {
    const own = decodeOwnObject(record);
    expectHash(own.digest.hash, hash);
    const file = new LargeFile({
      digest: own.digest,
      file: cache.fileOf(own.object, own.digest.size, false),
      record,
      closeFile: async () => {},
    });
    file.remember();
    return {
      ...{ digest: own.digest, objects: [object.name, own.object] },
      read: (range, scratch) => file.read(range, scratch),
      close: () => file.close(),
    };
  }
  const blob = decodeBlobRecord(record);
  if (blob?.kind !== 'packed') throw new CairnError('corrupt', `${object.name} has another record at ${row.offset}`);
  expectHash(blob.digest.hash, hash);
  return {
    ...{ digest: blob.digest, objects: [object.name] },
    read: (range, scratch) => record.read(range, scratch),
    close: () => record.close(),
  };
}

/** The object that has this blob alone; undefined if it shares one with others, or that cannot be found out. */
export async function findOwnObject(cache: ObjectCache, rows: ObjectRows, hash: BlobHash): Promise<string | undefined> {
  const row = rows.catalog.find(hash);
  const object = row?.large ? rows.object(row.segment) : undefined;
  if (row === undefined || object === undefined) return undefined;
  try {
    const { objects, close } = await openPlace(cache, object, hash, row);
    await close();
    return objects[1];
  } catch (error) {
    if (isLoss(error)) return undefined;
    throw error;
  }
}

function expectHash(found: BlobHash, hash: BlobHash): void {
  if (!hashesEqual(found, hash)) throw new CairnError('corrupt', `the record of ${formatHash(hash)} is another blob's`);
}

export interface BucketHandleDeps {
  readonly place: OpenPlace;
  readonly cache: Pick<ObjectCache, 'forget'>;
  /** Called once, when the handle is closed. */
  readonly release: () => void;
  /** Told of what is wrong in the bucket. Returns the error for the reader. */
  readonly damaged: (error: unknown) => Promise<CairnError>;
}

export class BucketHandle implements BlobHandle {
  readonly digest: Digest;
  readonly localPath = undefined;
  readonly #deps: BucketHandleDeps;
  #closing: Promise<void> | undefined;

  constructor(deps: BucketHandleDeps) {
    this.#deps = deps;
    this.digest = deps.place.digest;
  }

  async read(range: ByteRange, scratch?: Uint8Array): Promise<Uint8Array> {
    const { place, cache, damaged } = this.#deps;
    const { start, end } = range;
    assert(this.#closing === undefined, 'a closed blob is not read');
    assert(start >= 0 && start <= end && end <= this.digest.size, 'a read lies inside its blob');
    assert(end - start <= limits.readBytesMax, 'a read is within readBytesMax');
    if (start === end) return new Uint8Array(0);
    try {
      return await place.read(range, scratch);
    } catch (error) {
      if (!isLoss(error)) throw error;
      for (const object of place.objects) cache.forget(object);
    }
    try {
      return await place.read(range, scratch);
    } catch (error) {
      throw isLoss(error) ? await damaged(error) : error;
    }
  }

  close(): Promise<void> {
    if (this.#closing === undefined) {
      this.#deps.release();
      this.#closing = this.#deps.place.close();
    }
    return this.#closing;
  }
}
