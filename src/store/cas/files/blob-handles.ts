// Handles for reading local blobs. Every read verifies the checksums of the blocks it touches. A handle pins what it
// reads: the log segment of a packed blob, or the file of a large one. It reports damage only after two failed reads,
// since the first error may have been transient (memory, cabling).

import type { Digest } from '../../../base/digest.js';
import { assert, type CairnError, errorCode } from '../../../base/errors.js';
import { storeLimits } from '../../../base/limits/store.js';
import type { ByteRange } from '../../../base/range.js';
import type { BlobHandle } from '../../../base/store/blob-store.js';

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

/** An open blob in one of its stored forms. Its reads verify what they return, and throw `corrupt` otherwise. */
export interface BlobContent {
  read(range: ByteRange, scratch: Uint8Array | undefined): Promise<Uint8Array>;
  readCompressed?(range: ByteRange, scratch?: Uint8Array): Promise<Uint8Array>;
  readonly willRead?: BlobHandle['willRead'];
  /** The file that holds exactly the blob's bytes, if there is one. */
  readonly path?: string | undefined;
  close(): Promise<void>;
}

/** Owns what a handle reads, and may share it among several handles. */
export interface ContentOwner {
  /** Called once, when the handle is closed. The default closes the content. */
  readonly release?: (() => Promise<void>) | undefined;
  readonly damaged: DamageReporter;
}

export class LocalHandle implements BlobHandle {
  readonly localPath: string | undefined;
  readonly willRead: BlobHandle['willRead'];
  declare readonly readCompressed?: (range: ByteRange, scratch?: Uint8Array) => Promise<Uint8Array>;
  readonly #content: BlobContent;
  readonly #owner: ContentOwner;
  #closing: Promise<void> | undefined;

  constructor(
    readonly digest: Digest,
    content: BlobContent,
    owner: ContentOwner,
  ) {
    this.localPath = content.path;
    this.willRead = content.willRead;
    this.#content = content;
    this.#owner = owner;
    if (content.readCompressed !== undefined) this.readCompressed = this.#readCompressed.bind(this);
  }

  async #readCompressed(range: ByteRange, scratch?: Uint8Array): Promise<Uint8Array> {
    this.#check(range);
    const read = () => this.#content.readCompressed!(range, scratch);
    return read().catch((error: unknown) => readAgain(error, read, this.#owner.damaged));
  }

  async read(range: ByteRange, scratch?: Uint8Array): Promise<Uint8Array> {
    this.#check(range);
    if (range.start === range.end) return new Uint8Array(0);
    try {
      return await this.#content.read(range, scratch);
    } catch (error) {
      return readAgain(error, () => this.#content.read(range, scratch), this.#owner.damaged);
    }
  }

  #check({ start, end }: ByteRange): void {
    assert(this.#closing === undefined, 'a closed blob is not read');
    assert(start >= 0 && start <= end && end <= this.digest.size, 'the range is inside the blob');
    assert(end - start <= storeLimits.readBytesMax, 'a read is within readBytesMax');
  }

  close(): Promise<void> {
    this.#closing ??= this.#owner.release?.() ?? this.#content.close();
    return this.#closing;
  }
}
