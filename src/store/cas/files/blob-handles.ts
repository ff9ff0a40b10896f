// Handles of blobs on this disk. Every read checks the checksums of the blocks that it touches; there is no other way
// to the bytes. A handle pins what it reads from: the log segment of a packed blob, the file of a large one. It reports
// a blob as damaged only after it has read the place twice, since the first error may have come from memory or a cable.

import type { BlobHandle } from '../../../base/blob-store.js';
import type { Digest } from '../../../base/digest.js';
import { assert, type CairnError, errorCode } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { ByteRange } from '../../../base/range.js';
import type { RecordReader } from '../../../lib/log/log.js';
import type { LargeFile } from './large-file.js';

function checkRange({ start, end }: ByteRange, digest: Digest): void {
  assert(start >= 0 && start <= end && end <= digest.size, 'a read lies inside its blob');
  assert(end - start <= limits.readBytesMax, 'a read is within readBytesMax');
}

/** The blob that has no bytes. */
export function emptyHandle(digest: Digest): BlobHandle {
  return { digest, localPath: undefined, read: async () => new Uint8Array(0), close: async () => {} };
}

/** Records that the blob is damaged, as `error` shows, and returns the error for its reader. */
export type DamageWitness = (error: unknown) => Promise<CairnError>;

/**
 * Reads again after a first read has failed with `corrupt`. If the second
 * does, too, the blob is damaged. Other errors are thrown as they are.
 */
async function readAgain(error: unknown, read: () => Promise<Uint8Array>, damaged: DamageWitness): Promise<Uint8Array> {
  if (errorCode(error) !== 'corrupt') throw error;
  try {
    return await read();
  } catch (again) {
    throw errorCode(again) === 'corrupt' ? await damaged(again) : again;
  }
}

/** A blob inside the log; its record was checked when it was opened. */
export class PackedHandle implements BlobHandle {
  readonly localPath = undefined;

  constructor(
    readonly digest: Digest,
    readonly record: RecordReader,
    readonly damaged: DamageWitness,
  ) {}

  /** A packed blob is smaller than `readBytesMax`, so only the record's own check of the range is needed. */
  async read(range: ByteRange, scratch?: Uint8Array): Promise<Uint8Array> {
    try {
      return await this.record.read(range, scratch);
    } catch (error) {
      return readAgain(error, () => this.record.read(range, scratch), this.damaged);
    }
  }

  close(): Promise<void> {
    return this.record.close();
  }
}

/** The owner of the file that a handle reads. It may lend the same file to several handles. */
export interface LargeFileOwner {
  /** Called once, when the handle is closed. */
  release(): Promise<void>;
  readonly damaged: DamageWitness;
}

/** A blob in a file of its own, which other handles may read at the same time. */
export class LargeHandle implements BlobHandle {
  readonly digest: Digest;
  readonly localPath: string;
  readonly #file: LargeFile;
  readonly #owner: LargeFileOwner;
  #closing: Promise<void> | undefined;

  constructor(file: LargeFile, owner: LargeFileOwner) {
    this.digest = file.digest;
    this.localPath = file.path;
    this.#file = file;
    this.#owner = owner;
  }

  async read(range: ByteRange, scratch?: Uint8Array): Promise<Uint8Array> {
    assert(this.#closing === undefined, 'a closed blob is not read');
    checkRange(range, this.digest);
    if (range.start === range.end) return new Uint8Array(0);
    try {
      return await this.#file.read(range, scratch);
    } catch (error) {
      return readAgain(error, () => this.#file.read(range, scratch), this.#owner.damaged);
    }
  }

  close(): Promise<void> {
    this.#closing ??= this.#owner.release();
    return this.#closing;
  }
}
