// An open record. Its head is verified on opening, and each read verifies the blocks it touches. A small record is
// loaded whole with one file read.

import { assert, CairnError } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import { returnBuffer, takeBuffer } from '../../base/node/buffers.js';
import type { ByteRange } from '../../base/range.js';
import { verifyBlocks } from './block-checksums.js';
import type { OpenFile } from './file-system.js';
import { readPromptly } from './read-promptly.js';
import {
  decodeRecordHeader,
  headIsValid,
  type RecordHeader,
  recordBytes,
  recordHeadBytes,
  recordHeaderBytes,
} from './record.js';

const { blockBytes } = storeLimits;

/** A container of records, such as a segment. */
export interface RecordSource {
  /** See `Segment.saltChecksum`. */
  readonly saltChecksum: number | undefined;
  readonly file: Pick<OpenFile, 'path' | 'fd' | 'read' | 'readNow'>;
  /** Records end here. */
  readonly end: number;
  acquire(): void;
  release(): Promise<void>;
}

/** Unverified bytes of a file, in a pooled buffer. */
interface Prefetched {
  readonly position: number;
  readonly bytes: Uint8Array;
}

export class RecordReader {
  readonly type: number;
  readonly version: number;
  readonly meta: Uint8Array;
  readonly payloadBytes: number;
  /** Where the payload starts in its file. */
  readonly payloadOffset: number;
  readonly #segment: RecordSource;
  readonly #table: Uint8Array;
  /** The whole payload, if it came with the head and no caller has received it yet. */
  #payload: Uint8Array | undefined;
  /** The pooled buffer that holds the record; returned on `close`. Callers get copies of its payload. */
  #lent: Uint8Array | undefined;
  /** What was read beside the head. It serves only the first read. */
  #prefetched: Prefetched | undefined;
  #closing: Promise<void> | undefined;

  /** `bytes` begins with the record's head, which has been checked, and holds as much of the payload as was read with it. */
  private constructor(segment: RecordSource, offset: number, header: RecordHeader, bytes: Uint8Array) {
    const { type, version, metaBytes, payloadBytes } = header;
    const headBytes = recordHeadBytes(metaBytes, payloadBytes);
    this.type = type;
    this.version = version;
    this.meta = bytes.subarray(recordHeaderBytes, recordHeaderBytes + metaBytes);
    this.payloadBytes = payloadBytes;
    this.payloadOffset = offset + headBytes;
    this.#segment = segment;
    this.#table = bytes.subarray(recordHeaderBytes + metaBytes, headBytes);
    if (bytes.length >= headBytes + payloadBytes) this.#payload = bytes.subarray(headBytes, headBytes + payloadBytes);
  }

  /**
   * Takes over the caller's reference to the segment; also releases it when opening fails. `ahead` is the part of the record,
   * counted from its start, that the first read will need. It is read concurrently with the head, so that the caller waits for the disk once.
   */
  static async open(
    segment: RecordSource,
    offset: number,
    lengthHint: number,
    ahead?: ByteRange,
  ): Promise<RecordReader> {
    const prefetching = ahead && prefetch(segment, offset + ahead.start, ahead.end - ahead.start);
    try {
      const { header, bytes } = await readHead(segment, offset, lengthHint);
      const reader = new RecordReader(segment, offset, header, bytes);
      reader.#prefetched = prefetching && (await prefetching);
      return reader;
    } catch (error) {
      const unused = await prefetching;
      if (unused !== undefined) returnBuffer(unused.bytes);
      await segment.release();
      throw error;
    }
  }

  /**
   * A synchronous `open` that takes its own reference to the segment. Undefined unless one synchronous read yields the
   * record's head; the caller must then use `open`. A record that is read into `scratch` allows only `copyNow` and `copyChecksums`.
   */
  static openNow(
    segment: RecordSource,
    offset: number,
    lengthHint: number,
    scratch?: Uint8Array,
  ): RecordReader | undefined {
    const { saltChecksum, file } = segment;
    const length = firstReadBytes(segment, offset, lengthHint);
    if (file.readNow === undefined || saltChecksum === undefined || length > storeLimits.promptReadBytesMax)
      return undefined;
    const bytes = scratch?.subarray(0, length) ?? takeBuffer(length);
    const lent = scratch === undefined ? bytes : undefined;
    const header = file.readNow(bytes, offset) === length ? validHead(bytes, segment, offset) : undefined;
    if (header === undefined) {
      if (lent !== undefined) returnBuffer(lent);
      return undefined;
    }
    segment.acquire();
    const reader = new RecordReader(segment, offset, header, bytes);
    reader.#lent = lent;
    return reader;
  }

  /** The file's descriptor, or −1 where there is none. */
  get fd(): number {
    return this.#segment.file.fd;
  }

  /**
   * Returns the verified bytes of a payload range, in memory that the caller owns or in `scratch`. Fails with `corrupt`
   * if a block is damaged. Reads whole blocks, so large payloads are best read in large ranges.
   */
  async read(range: ByteRange, scratch?: Uint8Array): Promise<Uint8Array> {
    const { start, end } = range;
    assert(this.#closing === undefined, 'a closed record is not read');
    assert(start >= 0 && start <= end && end <= this.payloadBytes, 'the range is inside the record');
    if (start === end) return new Uint8Array(0);
    const firstBlock = Math.floor(start / blockBytes);
    const from = firstBlock * blockBytes;
    const to = Math.min(Math.ceil(end / blockBytes) * blockBytes, this.payloadBytes);
    const kept = this.#payload;
    if (this.#lent === undefined && start === 0 && end === this.payloadBytes) this.#payload = undefined;
    const blocks = kept?.subarray(from, to) ?? (await this.#readPayload(from, to, scratch));
    try {
      verifyBlocks(blocks, this.#table.subarray(4 * firstBlock), this.#name(), to - from);
    } catch (error) {
      // The next read must fetch the bytes from the disk again.
      this.#payload = undefined;
      throw error;
    }
    const bytes = blocks.subarray(start - from, end - from);
    return this.#payload === undefined ? bytes : copyOf(bytes, scratch);
  }

  async #readPayload(from: number, to: number, scratch: Uint8Array | undefined): Promise<Uint8Array> {
    const { file } = this.#segment;
    const length = to - from;
    const bytes = scratch !== undefined && scratch.length >= length ? scratch.subarray(0, length) : newBytes(length);
    const position = this.payloadOffset + from;
    if (this.#copyPrefetched(bytes, position)) return bytes;
    return bytes.subarray(0, await readPromptly(file, bytes, position));
  }

  #copyPrefetched(target: Uint8Array, position: number): boolean {
    if (this.#prefetched === undefined) return false;
    const { bytes } = this.#prefetched;
    const start = position - this.#prefetched.position;
    const covers = start >= 0 && start + target.length <= bytes.length;
    if (covers) target.set(bytes.subarray(start, start + target.length));
    this.#dropPrefetched();
    return covers;
  }

  #dropPrefetched(): void {
    if (this.#prefetched !== undefined) returnBuffer(this.#prefetched.bytes);
    this.#prefetched = undefined;
  }

  /** The checksum table of the payload. */
  copyChecksums(): Uint8Array {
    return this.#table.slice();
  }

  /** Copies the whole payload to the beginning of `target`, if it came with the head. Returns its length; fails like `read`. */
  copyNow(target: Uint8Array): number | undefined {
    const payload = this.#payload;
    if (payload === undefined || payload.length > target.length) return undefined;
    verifyBlocks(payload, this.#table, this.#segment.file.path);
    target.set(payload);
    return payload.length;
  }

  /** Idempotent. */
  close(): Promise<void> {
    if (this.#closing === undefined) {
      if (this.#lent !== undefined) returnBuffer(this.#lent);
      this.#payload = undefined;
      this.#dropPrefetched();
      this.#closing = this.#segment.release();
    }
    return this.#closing;
  }

  #name(): string {
    return nameOf(this.#segment, this.payloadOffset);
  }
}

/** The header of the record that `bytes` begins with, if they have its whole head and that is valid. */
function validHead(bytes: Uint8Array, { saltChecksum, end }: RecordSource, offset: number): RecordHeader | undefined {
  const header = decodeRecordHeader(bytes, 0);
  if (header === undefined) return undefined;
  const headBytes = recordHeadBytes(header.metaBytes, header.payloadBytes);
  if (headBytes > bytes.length || offset + headBytes + header.payloadBytes > end) return undefined;
  return headIsValid(bytes.subarray(0, headBytes), saltChecksum!, offset) ? header : undefined;
}

function copyOf(bytes: Uint8Array, scratch: Uint8Array | undefined): Uint8Array {
  if (scratch === undefined || scratch.length < bytes.length) return bytes.slice();
  scratch.set(bytes);
  return scratch.subarray(0, bytes.length);
}

/** Undefined after a failed or short read, which the read of the payload then repeats and reports. */
async function prefetch({ file }: RecordSource, position: number, length: number): Promise<Prefetched | undefined> {
  const bytes = takeBuffer(length);
  if ((await file.read(bytes, position).catch(() => 0)) === length) return { position, bytes };
  returnBuffer(bytes);
  return undefined;
}

async function readHead(
  segment: RecordSource,
  offset: number,
  lengthHint: number,
): Promise<{ header: RecordHeader; bytes: Uint8Array }> {
  const { saltChecksum } = segment;
  if (saltChecksum === undefined) throw new CairnError('corrupt', `the header of ${segment.file.path} is damaged`);
  const available = segment.end - offset;
  let bytes = await readUpTo(segment, offset, firstReadBytes(segment, offset, lengthHint));
  const header = decodeRecordHeader(bytes, 0);
  if (header === undefined || recordBytes(header.metaBytes, header.payloadBytes) > available) {
    throw new CairnError('corrupt', `no record at ${nameOf(segment, offset)}`);
  }
  const headBytes = recordHeadBytes(header.metaBytes, header.payloadBytes);
  if (bytes.length < headBytes) bytes = await readUpTo(segment, offset, headBytes);
  if (bytes.length < headBytes || !headIsValid(bytes.subarray(0, headBytes), saltChecksum, offset)) {
    throw new CairnError('corrupt', `the record at ${nameOf(segment, offset)} is damaged`);
  }
  return { header, bytes };
}

function firstReadBytes({ end }: RecordSource, offset: number, lengthHint: number): number {
  return Math.max(recordHeaderBytes, Math.min(lengthHint, storeLimits.recordFirstReadBytesMax, end - offset));
}

/** The bytes are not zeroed, since a read fills them, and not from Node's shared pool, since callers may keep them. */
function newBytes(length: number): Uint8Array {
  return new Uint8Array(Buffer.allocUnsafeSlow(length).buffer);
}

/** Fewer bytes only at the end of the file. */
async function readUpTo(segment: RecordSource, position: number, length: number): Promise<Uint8Array> {
  const bytes = newBytes(length);
  const got = await segment.file.read(bytes, position);
  return got === length ? bytes : bytes.subarray(0, got);
}

function nameOf(segment: RecordSource, offset: number): string {
  return `${segment.file.path}, byte ${offset}`;
}
