// Opens a blob at the location in its row and reads it through the read cache. Every read verifies the checksums of the
// blocks it touches. On a mismatch it refetches from the bucket; only a second failure counts as damage.

import type { BlobHandle } from '../../base/blob-store.js';
import { type BlobHash, type Digest, formatHash, hashesEqual } from '../../base/digest.js';
import { assert, CairnError, errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { ByteRange } from '../../base/range.js';
import { RecordReader } from '../../lib/log/record-reader.js';
import { LargeFile } from '../cas/files/large-file.js';
import { blobRecordBytes, decodeBlobRecord } from '../cas/rows/blob-records.js';
import type { BlobRow } from '../cas/rows/blob-table.js';
import { decodeLargeObjectRecord } from './format/large-object.js';
import { objectChecksum } from './format/log-object.js';
import type { LogObject, ObjectRows } from './log/object-rows.js';
import type { ObjectCache } from './read-cache/object-cache.js';

/** A blob opened at one location. */
interface OpenedBlob {
  readonly digest: Digest;
  /** The names of the objects that hold its record and bytes. */
  readonly objects: readonly string[];
  read(range: ByteRange, scratch: Uint8Array | undefined): Promise<Uint8Array>;
  close(): Promise<void>;
}

/** Whether the error means a corrupt or missing object. */
export function isLoss(error: unknown): boolean {
  return ['corrupt', 'not_found'].includes(errorCode(error));
}

export async function openAtRow(
  cache: ObjectCache,
  object: LogObject,
  hash: BlobHash,
  row: BlobRow,
): Promise<OpenedBlob> {
  const source = {
    saltChecksum: objectChecksum(object.name),
    file: cache.fileOf(object.name, object.bytes, true),
    end: object.bytes,
    acquire() {},
    release: async () => {},
  };
  const record = await RecordReader.open(source, row.offset, blobRecordBytes(row));
  if (row.large) {
    const large = decodeLargeObjectRecord(record);
    expectHash(large.digest.hash, hash);
    const file = new LargeFile({
      digest: large.digest,
      file: cache.fileOf(large.object, large.digest.size, false),
      record,
      closeFile: async () => {},
    });
    file.remember();
    return {
      ...{ digest: large.digest, objects: [object.name, large.object] },
      read: (range, scratch) => file.read(range, scratch),
      close: () => file.close(),
    };
  }
  const blob = decodeBlobRecord(record);
  if (blob?.kind !== 'packed')
    throw new CairnError('corrupt', `${object.name} has an unexpected record at ${row.offset}`);
  expectHash(blob.digest.hash, hash);
  return {
    ...{ digest: blob.digest, objects: [object.name] },
    read: (range, scratch) => record.read(range, scratch),
    close: () => record.close(),
  };
}

/** The name of the blob's large object. Undefined if the blob is packed, absent, or its record is unreadable. */
export async function findLargeObject(
  cache: ObjectCache,
  rows: ObjectRows,
  hash: BlobHash,
): Promise<string | undefined> {
  const row = rows.catalog.find(hash);
  const object = row?.large ? rows.object(row.segment) : undefined;
  if (row === undefined || object === undefined) return undefined;
  try {
    const { objects, close } = await openAtRow(cache, object, hash, row);
    await close();
    return objects[1];
  } catch (error) {
    if (isLoss(error)) return undefined;
    throw error;
  }
}

function expectHash(found: BlobHash, hash: BlobHash): void {
  if (!hashesEqual(found, hash))
    throw new CairnError('corrupt', `the record of ${formatHash(hash)} belongs to another blob`);
}

export interface BucketHandleDeps {
  readonly opened: OpenedBlob;
  readonly cache: Pick<ObjectCache, 'forget'>;
  /** Called once, when the handle is closed. */
  readonly release: () => void;
  /** Records damage in the bucket. Returns the error to throw to the reader. */
  readonly damaged: (error: unknown) => Promise<CairnError>;
}

export class BucketHandle implements BlobHandle {
  readonly digest: Digest;
  readonly localPath = undefined;
  #closing: Promise<void> | undefined;

  constructor(private readonly deps: BucketHandleDeps) {
    this.digest = deps.opened.digest;
  }

  async read(range: ByteRange, scratch?: Uint8Array): Promise<Uint8Array> {
    const { opened, cache, damaged } = this.deps;
    const { start, end } = range;
    assert(this.#closing === undefined, 'a closed blob is not read');
    assert(start >= 0 && start <= end && end <= this.digest.size, 'the range is inside the blob');
    assert(end - start <= limits.readBytesMax, 'a read is within readBytesMax');
    if (start === end) return new Uint8Array(0);
    try {
      return await opened.read(range, scratch);
    } catch (error) {
      if (!isLoss(error)) throw error;
      for (const object of opened.objects) cache.forget(object);
    }
    try {
      return await opened.read(range, scratch);
    } catch (error) {
      throw isLoss(error) ? await damaged(error) : error;
    }
  }

  close(): Promise<void> {
    if (this.#closing === undefined) {
      this.deps.release();
      this.#closing = this.deps.opened.close();
    }
    return this.#closing;
  }
}
