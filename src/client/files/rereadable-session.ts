// An upload session for rereadable content. It streams parts without buffering them. It can also check whether the
// uploaded bytes match some content, so that it can resume another process's upload, and verify its own.

import { createHash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import { throwIfCanceled } from '../../base/async/interruptible.js';
import type { Clock } from '../../base/clock.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import type { ByteRange } from '../../base/range.js';
import { mib } from '../../base/units.js';
import { type BytesInput, bytesArgument, type ContentInput, piecesArgument } from '../content-argument.js';
import type { SessionDelta } from '../transport/delta-calls.js';
import { isBrokenConnection, toCairnError } from '../transport/error-codes.js';
import type { UploadFileOptions } from './basic-file-client.js';
import type { AcceptedPart, SessionState, UploadedFile } from './file-shapes.js';
import type { HttpCaller } from './http-caller.js';
import { matchedBytes } from './matched-bytes.js';
import { type CompleteOptions, octets, type PutCall, UploadSession, type UploadSessionDeps } from './upload-session.js';

/** For rereadable content, parts double up to this size (proxies limit it too) while each is faster than this. */
const filePartBytesMax = 256 * mib;
const filePartMilliseconds = 4000;
/** A delta that breaks this often without progress, while the session responds, probably meets a proxy that refuses it. */
const deltaBreaksCountMax = 3;

/** Returns the content from offset `start` onwards. If there is an `end`, the bytes from there on are not needed. */
export type ReadFrom = (start: number, end?: number) => ContentInput;

export interface ResumableSessionDeps extends UploadSessionDeps {
  readonly calls: HttpCaller;
  readonly clock: Pick<Clock, 'monotonic'>;
}

interface SentRange extends ByteRange {
  /** CRC-32. */
  readonly checksum: number;
}

export class ResumableSession extends UploadSession {
  readonly #calls: HttpCaller;
  readonly #sender: string;
  readonly #clock: ResumableSessionDeps['clock'];
  #expected: { readonly read: ReadFrom; mayHaveChanged(): Promise<boolean> } | undefined;
  /** The server is known to have received this many bytes as they were read. */
  #confirmedBytes = 0;
  /** What each attempt has read, since the server may have kept the beginning of one that failed, and what the server has reported instead. */
  readonly #sent: SentRange[] = [];

  constructor(deps: ResumableSessionDeps, state: SessionState) {
    super(deps, state);
    this.#calls = deps.calls;
    this.#sender = deps.sender;
    this.#clock = deps.clock;
  }

  /** Whether a delta has named stored chunks. An upload that resumes such a session looks up its chunks again. */
  get namesChunks(): boolean {
    return this.state.names_chunks;
  }

  /**
   * Internal. Sends the remaining bytes as a delta, and continues it after a broken connection. If the delta fails for good, the
   * session keeps what has arrived, and the caller must upload the rest.
   */
  async uploadDelta(
    delta: SessionDelta,
    { onProgress, signal }: Pick<UploadFileOptions, 'onProgress' | 'signal'>,
  ): Promise<void> {
    const { uploadId, fileSize } = this;
    const onReached = (offset: number) => offset < fileSize && onProgress?.(offset);
    // The failures since the last progress, and the broken connections among them.
    let [stalls, breaks] = [0, 0];
    while (
      this.uploadedSize < fileSize &&
      stalls <= clientLimits.fileStalledAttemptsCountMax &&
      breaks < deltaBreaksCountMax
    ) {
      const { uploaded_size: offset, sender: after } = this.state;
      // No checksum confirms the bytes of a delta one by one.
      this.#confirmedBytes = 0;
      try {
        await delta.append({ uploadId, offset, sender: this.#sender, ...(after && { after }) }, onReached);
        this.markFull();
        if (delta.isVerified) this.#expected = undefined;
      } catch (error) {
        throwIfCanceled(signal);
        const failure = toCairnError(error);
        const mayRetry = isBrokenConnection(failure) || failure.code === 'conflict';
        // The server may still be saving what has arrived.
        if (mayRetry) await this.#calls.pause(stalls, signal);
        else await delta.check().catch((change: unknown) => this.#abortFor(change));
        await this.catchUp(failure, { start: 0, end: fileSize }, signal);
        if (!mayRetry) return;
        [stalls, breaks] =
          this.uploadedSize > offset ? [0, 0] : [stalls + 1, breaks + Number(isBrokenConnection(failure))];
      }
    }
    onProgress?.(this.uploadedSize);
  }

  async #abortFor(error: unknown): Promise<never> {
    await this.abort().catch(() => {});
    throw error;
  }

  /**
   * Uploads the remaining bytes. The part size doubles while parts complete quickly: large parts cost the server less,
   * but durable progress is known only between parts.
   */
  async uploadRest(
    read: ReadFrom,
    { onProgress, signal }: Pick<UploadFileOptions, 'onProgress' | 'signal'> = {},
  ): Promise<void> {
    let partBytes: number = clientLimits.filePartBytes;
    while (this.uploadedSize < this.fileSize) {
      const begun = this.#clock.monotonic();
      const length = this.nextPartBytes(
        Math.min(partBytes, this.fileSize - this.uploadedSize),
        onProgress !== undefined,
      );
      await this.#sendFrom(read, length, signal);
      onProgress?.(this.uploadedSize);
      if (length === partBytes && this.#clock.monotonic() - begun < filePartMilliseconds)
        partBytes = Math.min(2 * partBytes, filePartBytesMax);
    }
  }

  #sendFrom(read: ReadFrom, length: number, signal: AbortSignal | undefined): Promise<void> {
    const first = this.uploadedSize;
    const put = async (start: number, end: number, call: PutCall) => {
      const ranges = this.#sent;
      let sent = { start: first + start, end: first + start, checksum: 0 };
      async function* body(): AsyncGenerator<Uint8Array> {
        const own = { start: first + start, end: first + start, checksum: 0 };
        sent = own;
        ranges.push(own);
        for await (const piece of firstBytes(
          piecesArgument(read(first + start, first + end), 'the result of read()'),
          end - start,
        )) {
          if (piece.length > 0) own.checksum = crc32(piece, own.checksum);
          own.end += piece.length;
          yield piece;
        }
      }
      const headers = { ...octets, 'content-length': end - start };
      const response = await this.#calls.data<AcceptedPart>({ ...call, headers, body });
      this.#confirm(sent.checksum, response);
      return response;
    };
    return this.sendPart(length, put, signal);
  }

  override async uploadChunk(
    chunk: BytesInput,
    signal?: AbortSignal,
    onProgress?: (bytes: number) => void,
  ): Promise<void> {
    const [bytes, start] = [bytesArgument(chunk, 'bytes'), this.uploadedSize];
    if (this.#expected !== undefined && bytes.length > 0)
      this.#sent.push({ start, end: start + bytes.length, checksum: crc32(bytes) });
    return super.uploadChunk(bytes, signal, onProgress);
  }

  protected override onAccepted(part: Uint8Array, response: AcceptedPart): void {
    if (this.#expected !== undefined) this.#confirm(crc32(part), response);
  }

  #confirm(checksum: number, { part_crc32, uploaded_size }: AcceptedPart): void {
    const isConfirmed = part_crc32 === checksum && this.#confirmedBytes === this.uploadedSize;
    this.#confirmedBytes = isConfirmed ? uploaded_size : 0;
    if (part_crc32 !== checksum)
      this.#sent.push({ start: this.uploadedSize, end: uploaded_size, checksum: part_crc32 });
  }

  /**
   * Returns true if the uploaded bytes are a prefix of `content`, which is read only that far. Returns false if that
   * cannot be determined, or if another sender is active.
   */
  async isBeginningOf(content: ContentInput): Promise<boolean> {
    const { sender, uploaded_size: size } = this.state;
    if (sender === null) return false;
    if ((await this.#compare(content)) !== size) return false;
    await this.refresh();
    return size === this.uploadedSize && sender === this.state.sender;
  }

  /**
   * Makes `complete` abort the upload, and throw `digest_mismatch`, if the server has received other bytes than these. It
   * reads them again, unless they cannot have changed and the server has confirmed the checksum of every further part. A
   * caller that passes `mayHaveChanged` must have compared the bytes that the session has already.
   */
  verifyAgainst(read: ReadFrom, mayHaveChanged = async () => true): void {
    this.#expected = { read, mayHaveChanged };
    this.#confirmedBytes = this.uploadedSize;
  }

  override async complete(signal?: AbortSignal, options?: CompleteOptions): Promise<UploadedFile> {
    const expected = this.#expected;
    const isInDoubt = expected && (this.#confirmedBytes < this.fileSize || (await expected.mayHaveChanged()));
    if (isInDoubt && (await this.#differsFrom(expected.read, signal))) await this.#abortFor(changedContent());
    return super.complete(signal, options);
  }

  async #differsFrom(read: ReadFrom, signal: AbortSignal | undefined): Promise<boolean> {
    try {
      return (await this.#compare(read(0), signal)) === undefined;
    } catch (error) {
      // The checksums need the right to read. The server hides them from a caller that may read only other names.
      if (['permission_denied', 'not_found'].includes(errorCode(error))) return this.#differsFromSent(read, signal);
      throw error;
    }
  }

  async #differsFromSent(read: ReadFrom, signal: AbortSignal | undefined): Promise<boolean> {
    for (const { start, end, checksum } of this.#sent) {
      let [left, again] = [end - start, 0];
      for await (const piece of piecesArgument(read(start, end), 'the result of read()')) {
        throwIfCanceled(signal);
        const taken = piece.subarray(0, left);
        if (taken.length > 0) again = crc32(taken, again);
        left -= taken.length;
        if (left === 0) break;
      }
      if (left > 0 || again !== checksum) return true;
    }
    return false;
  }

  /** Returns the size of the uploaded chunks, or undefined unless the content begins with them. */
  async #compare(content: ContentInput, signal?: AbortSignal): Promise<number | undefined> {
    const pieces = (async function* (): AsyncGenerator<Uint8Array, undefined> {
      yield* piecesArgument(content, 'content');
    })();
    let rest = (await pieces.next()).value;
    const sha256Of = async (_start: number, size: number) => {
      const sha256 = createHash('sha256');
      for (let left = size; left > 0;) {
        throwIfCanceled(signal);
        if (rest?.length === 0) rest = (await pieces.next()).value;
        if (rest === undefined) return undefined;
        const taken = rest.subarray(0, left);
        sha256.update(taken);
        left -= taken.length;
        rest = rest.subarray(taken.length);
      }
      return sha256.digest('hex');
    };
    return matchedBytes(this, sha256Of, signal).finally(() => pieces.return(undefined));
  }
}

export function changedContent(): CairnError {
  return new CairnError('digest_mismatch', 'the content changed during the upload, or was damaged on its way');
}

/** Yields the first `count` bytes. If the content is shorter, throws the result of `tooShort`, or else `invalid_argument`. */
export async function* firstBytes(
  content: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
  count: number,
  tooShort?: () => CairnError,
): AsyncGenerator<Uint8Array> {
  if (count === 0) return;
  let left = count;
  for await (const piece of content) {
    yield piece.subarray(0, left);
    left -= piece.length;
    if (left <= 0) return;
  }
  throw tooShort?.() ?? new CairnError('invalid_argument', `the content ended ${left} bytes early`);
}
