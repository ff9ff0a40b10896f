// An upload session for content that can be read again. It can tell whether it belongs to a given content, so that an upload begun
// by another process can be continued, and it sends parts as they are read.

import { createHash } from 'node:crypto';
import type { Clock } from '../../base/clock.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { type ContentInput, piecesArgument } from '../content-argument.js';
import type { UploadFileOptions } from './basic-file-client.js';
import type { NumberedPage, ReceivedChunk, SessionState } from './file-shapes.js';
import type { HttpCaller } from './http-caller.js';
import { octets, UploadSession, type UploadSessionDeps } from './upload-session.js';

/** Gives the bytes of a file from `start` on. */
export type ReadFrom = (start: number) => ContentInput;

export interface ResumableSessionDeps extends UploadSessionDeps {
  readonly calls: HttpCaller;
  readonly clock: Pick<Clock, 'monotonic'>;
}

export class ResumableSession extends UploadSession {
  readonly #calls: HttpCaller;
  readonly #clock: ResumableSessionDeps['clock'];

  constructor(deps: ResumableSessionDeps, state: SessionState) {
    super(deps, state);
    this.#calls = deps.calls;
    this.#clock = deps.clock;
  }

  /**
   * Sends all that is missing. The parts grow as long as they take little time: each costs the server some work, and only between
   * two of them it is known how much is durable.
   */
  async uploadRest(
    read: ReadFrom,
    { onProgress, signal }: Pick<UploadFileOptions, 'onProgress' | 'signal'> = {},
  ): Promise<void> {
    let [most, mostEver] = [limits.filePartBytes, limits.filePartBytesMax];
    while (this.uploadedSize < this.fileSize) {
      const begun = this.#clock.monotonic();
      const length = Math.min(most, this.state.chunk_size ?? most, this.fileSize - this.uploadedSize);
      try {
        await this.#sendFrom(read, length, signal);
      } catch (error) {
        // A proxy on the way that takes shorter parts.
        if (errorCode(error) !== 'too_large' || most === limits.filePartBytes) throw error;
        most = mostEver = limits.filePartBytes;
        continue;
      }
      onProgress?.(this.uploadedSize);
      if (this.#clock.monotonic() - begun < limits.filePartMilliseconds) most = Math.min(2 * most, mostEver);
    }
  }

  #sendFrom(read: ReadFrom, length: number, signal: AbortSignal | undefined): Promise<void> {
    const first = this.uploadedSize;
    return this.sendPart(
      length,
      (start, call) =>
        this.#calls.data<SessionState>({
          ...call,
          headers: { ...octets, 'content-length': length - start },
          body: () => firstBytes(piecesArgument(read(first + start), 'the result of read()'), length - start),
        }),
      signal,
    );
  }

  /**
   * Whether the bytes that the server has are the beginning of this content, which is read only that
   * far. Also false if that cannot be found out, or if another sender is sending at this moment.
   */
  async isBeginningOf(content: ContentInput): Promise<boolean> {
    const { sender, uploaded_size: size } = this.state;
    if (typeof sender !== 'string') return false;
    const chunks = this.#chunks();
    let chunk = await chunks.next();
    let sha256 = createHash('sha256');
    let [at, left] = [0, chunk.value?.size ?? 0];
    for await (const piece of piecesArgument(content, 'content')) {
      for (let rest = piece; rest.length > 0 && !chunk.done; ) {
        const taken = rest.subarray(0, left);
        sha256.update(taken);
        at += taken.length;
        left -= taken.length;
        rest = rest.subarray(taken.length);
        if (left > 0) continue;
        if (`sha256:${sha256.digest('hex')}` !== chunk.value.checksum) return false;
        chunk = await chunks.next();
        left = chunk.value?.size ?? 0;
        sha256 = createHash('sha256');
      }
      if (chunk.done) break;
    }
    await this.refresh();
    return chunk.done === true && at === size && size === this.uploadedSize && sender === this.state.sender;
  }

  async *#chunks(): AsyncGenerator<ReceivedChunk, undefined> {
    for (let page = 1; ; page++) {
      const path = `/api/v1/uploads/${this.uploadId}/chunks?page=${page}`;
      const found = await this.#calls.data<NumberedPage & { readonly chunks: readonly ReceivedChunk[] }>({
        ...{ method: 'GET', path, isIdempotent: true },
      });
      yield* found.chunks;
      if (page * found.page_size >= found.total) return undefined;
    }
  }
}

/** Throws `invalid_argument` if there are fewer. */
async function* firstBytes(
  content: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
  count: number,
): AsyncGenerator<Uint8Array> {
  let left = count;
  for await (const piece of content) {
    yield piece.subarray(0, left);
    left -= piece.length;
    if (left <= 0) return;
  }
  throw new CairnError('invalid_argument', `the content has ended ${left} bytes too early`);
}
