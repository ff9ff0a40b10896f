// The open file of a large blob, shared by any number of readers, with its cached checksums. The checksum table is the
// payload of the blob's log record. A table that fits in memory is loaded on the first read, and the record is closed
// so that it pins no segment. For a larger table, one page is cached and the record stays open.

import { allDone } from '../../../base/async/all-done.js';
import type { Digest } from '../../../base/digest.js';
import { assert, CairnError } from '../../../base/errors.js';
import { storeLimits } from '../../../base/limits/store.js';
import type { ByteRange } from '../../../base/range.js';
import { mib } from '../../../base/units.js';
import { blockCount } from '../../../lib/log/block-checksums.js';
import type { OpenFile } from '../../../lib/log/file-system.js';
import type { RecordReader } from '../../../lib/log/log.js';
import { readPromptly } from '../../../lib/log/read-promptly.js';
import { ChecksumPage, checksumPageBytes } from './checksum-page.js';

const { blockBytes } = storeLimits;
/** Entries per page of a large blob's checksum table. A page covers 256 MiB and takes 16 KiB of memory. */
const checksumPageBlocks = 4096;
/** Memory for the checksums of one cached blob: the table of 144 GiB, or the table and the pieces of 8 GiB. */
const cachedChecksumBytesMax = 9 * mib;

export interface LargeFileDeps {
  readonly digest: Digest;
  readonly file: Pick<OpenFile, 'path' | 'read' | 'readNow'>;
  /** Owned and closed by the `LargeFile`. */
  readonly record: RecordReader;
  readonly closeFile: () => Promise<void>;
}

/** Memory that the checksums of a blob of this size may take. */
export function cachedChecksumBytes(size: number): number {
  return Math.min(checksumPageBytes(blockCount(size)), cachedChecksumBytesMax);
}

export class LargeFile {
  readonly digest: Digest;
  readonly path: string;
  readonly #file: LargeFileDeps['file'];
  readonly #record: RecordReader;
  readonly #closeFile: () => Promise<void>;
  #page: ChecksumPage | undefined;
  #remembers = false;
  #loadingWhole: Promise<ChecksumPage> | undefined;
  #closing: Promise<void> | undefined;

  constructor({ digest, file, record, closeFile }: LargeFileDeps) {
    this.digest = digest;
    this.path = file.path;
    this.#file = file;
    this.#record = record;
    this.#closeFile = closeFile;
  }

  /** Lets the file cache up to `cachedChecksumBytes` of checksums, instead of one page. */
  remember(): void {
    this.#remembers = true;
  }

  /** Like `read` of a `BlobHandle`, for a range inside the blob that is not empty. */
  async read(range: ByteRange, scratch: Uint8Array | undefined): Promise<Uint8Array> {
    assert(this.#closing === undefined, 'a closed file is not read');
    const { size } = this.digest;
    const firstBlock = Math.floor(range.start / blockBytes);
    const blockEnd = Math.ceil(range.end / blockBytes);
    const known = this.#page?.covers(firstBlock, blockEnd) ? this.#page : undefined;
    const blocks = { start: firstBlock * blockBytes, end: Math.min(blockEnd * blockBytes, size) };
    const extent = known?.extent(range, size) ?? blocks;
    const length = extent.end - extent.start;
    // Not zeroed, since the read fills it; not from Node's shared pool, since the caller may keep it.
    const bytes =
      scratch !== undefined && scratch.length >= length
        ? scratch.subarray(0, length)
        : new Uint8Array(Buffer.allocUnsafeSlow(length).buffer);
    const reading = readPromptly(this.#file, bytes, extent.start);
    // Wait for both even if one fails, since the caller may reuse `scratch` immediately.
    const [got, page] =
      typeof reading === 'number'
        ? [reading, known ?? (await this.#load(firstBlock, blockEnd))]
        : await allDone<[number, ChecksumPage]>([reading, Promise.resolve(known ?? this.#load(firstBlock, blockEnd))]);
    if (got < length) throw new CairnError('corrupt', `${this.path} ends ${length - got} bytes too early`);
    // Most files and pages are read only once, so the first read computes no checksums of pieces.
    page.verify(bytes, extent, known === undefined ? extent : range, this.path);
    return bytes.subarray(range.start - extent.start, range.end - extent.start);
  }

  /** A page that has the table's entries for blocks [firstBlock, blockEnd). */
  #load(firstBlock: number, blockEnd: number): Promise<ChecksumPage> {
    const blocks = this.#record.payloadBytes / 4;
    if (this.#loadingWhole !== undefined) return this.#loadingWhole;
    if (!this.#remembers || 4 * blocks > cachedChecksumBytesMax) return this.#loadPage(firstBlock, blockEnd);
    const loading = this.#loadPage(0, blocks).then(async (page) => {
      await this.#record.close();
      return page;
    });
    this.#loadingWhole = loading;
    loading.catch(() => {
      this.#loadingWhole = undefined;
    });
    return loading;
  }

  async #loadPage(start: number, blockEnd: number): Promise<ChecksumPage> {
    const end = Math.min(Math.max(blockEnd, start + checksumPageBlocks), this.#record.payloadBytes / 4);
    const table = await this.#record.read({ start: 4 * start, end: 4 * end });
    const remembersPieces = this.#remembers && checksumPageBytes(end - start) <= cachedChecksumBytesMax;
    this.#page = new ChecksumPage(start, table, remembersPieces);
    return this.#page;
  }

  /** Idempotent. */
  close(): Promise<void> {
    this.#closing ??= Promise.all([this.#record.close(), this.#closeFile()]).then(() => {});
    return this.#closing;
  }
}
