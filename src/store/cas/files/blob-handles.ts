// Handles for reading local blobs. Every read verifies the checksums of the blocks it touches. A handle pins what it
// reads: the log segment of a packed blob, or the file of a large one. It reports damage only after two failed reads,
// since the first error may have been transient (memory, cabling).

import type { BlobHandle } from '../../../base/blob-store.js';
import type { Digest } from '../../../base/digest.js';
import { assert, type CairnError, errorCode } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { ByteRange } from '../../../base/range.js';
import type { RecordReader } from '../../../lib/log/log.js';
import type { LargeFile } from './large-file.js';

function checkRange({ start, end }: ByteRange, digest: Digest): void {
  assert(start >= 0 && start <= end && end <= digest.size, 'the range is inside the blob');
  assert(end - start <= limits.readBytesMax, 'a read is within readBytesMax');
}

export function emptyHandle(digest: Digest): BlobHandle {
  return { digest, localPath: undefined, read: async () => new Uint8Array(0), close: async () => {} };
}

/** Records that the blob is damaged. Returns the error to throw to the reader. */
export type DamageReporter = (error: unknown) => Promise<CairnError>;

/** Retries a read that failed with `corrupt`. A second such failure means damage. Other errors are rethrown. */
async function readAgain(
  error: unknown,
  read: () => Promise<Uint8Array>,
  damaged: DamageReporter,
): Promise<Uint8Array> {
  if (errorCode(error) !== 'corrupt') throw error;
  try {
    return await read();
  } catch (again) {
    throw errorCode(again) === 'corrupt' ? await damaged(again) : again;
  }
}

/** A blob stored in the log. Its record's head was verified on opening. */
export class PackedHandle implements BlobHandle {
  readonly localPath = undefined;

  constructor(
    readonly digest: Digest,
    readonly record: RecordReader,
    readonly damaged: DamageReporter,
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

/** Owns the file that a handle reads, and may share it among several handles. */
export interface LargeFileOwner {
  /** Called once, when the handle is closed. */
  release(): Promise<void>;
  readonly damaged: DamageReporter;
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
