// An upload that this or another process can resume: the server keeps the received bytes and reports the offset. Every
// step is safe to retry. Each object sends with a unique sender id, which the server records, so the object can
// recognize its own writes and never appends after another sender's.

import { type Clock, parseTime, systemClock } from '../../base/clock.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import type { ByteRange } from '../../base/range.js';
import { kib, mib } from '../../base/units.js';
import { refuseOtherOptions } from '../arguments.js';
import { type BytesInput, bytesArgument } from '../content-argument.js';
import { isBrokenConnection } from '../transport/error-codes.js';
import type { AcceptedPart, NumberedPage, ReceivedChunk, SessionState, UploadedFile } from './file-shapes.js';
import { type FileCalls, getCall, type HttpCall, query } from './http-call.js';
import { type MatchOptions, matchHeader } from './if-match.js';

/** The request for a part, without its headers and body. */
export type PutCall = Omit<HttpCall, 'headers' | 'body'>;

export const octets = { 'content-type': 'application/octet-stream' };

/** Progress is known only between parts. For a caller that wants it, each part is sized to take this long. */
const progressMilliseconds = 1000;
/** The size of the first such part, and the least, below which latency would dominate. */
const pacedPartBytesFirst = 128 * kib;
const pacedPartBytesMin = 32 * kib;
/** A part of this size that is refused as too large fails the upload. */
const refusedPartBytesMin = 16 * kib;
/** nginx's default limit for a body. */
const proxiedPartBytes = mib;

/** Names a session in a known state, for a new one that is to begin with its bytes. */
export type SessionCopy = Pick<SessionState, 'upload_id' | 'uploaded_size' | 'sender'>;

export interface CompleteOptions extends MatchOptions {
  /** For a day, a namespace's keep rule spares the versions that this one displaces. The result has them in `expiring`. */
  readonly isRestored?: boolean | undefined;
}

export interface UploadSessionDeps {
  /** The path of a link's sessions, which takes the ID as a parameter. */
  readonly path?: string | undefined;
  readonly clock?: Pick<Clock, 'monotonic'>;
  readonly calls: FileCalls;
  readonly sender: string;
  /** Returns how many of the bytes that are ready should go into the next part. By default, `wantedBytes`. */
  readonly nextPartBytes?: ((readyBytes: number, wantedBytes: number) => number) | undefined;
}

export class UploadSession {
  readonly #deps: UploadSessionDeps;
  #state: SessionState;
  /** The sender for which alone the server is to complete or abort the session. */
  #owner: string | undefined;
  /** The largest part that has arrived, and the largest that a proxy may take. */
  #acceptedBytes = 0;
  #partBytesMax = Infinity;
  /** What the link carries in `progressMilliseconds`, going by the last part. */
  #pacedBytes = pacedPartBytesFirst;

  constructor(deps: UploadSessionDeps, state: SessionState) {
    this.#deps = deps;
    this.#state = state;
  }

  /** The last known state of the session. */
  protected get state(): SessionState {
    return this.#state;
  }

  get uploadId(): string {
    return this.#state.upload_id;
  }

  get fileName(): string {
    return this.#state.file_name;
  }

  get fileSize(): number {
    return this.#state.file_size;
  }

  /** The creation time in Unix milliseconds, with a resolution of one second. */
  get createdAt(): number {
    return parseTime(this.#state.created_at);
  }

  /** The number of durable bytes, which is the offset of the next part. */
  get uploadedSize(): number {
    return this.#state.uploaded_size;
  }

  /** `fail` if the upload fails when its name exists. */
  get ifExists(): 'version' | 'fail' {
    return this.#state.if_exists;
  }

  /** Null if the file gets none. */
  get contentType(): string | null {
    return this.#state.content_type;
  }

  /** The minimum number of replicas, or undefined if none was requested. */
  get copiesMin(): number | undefined {
    return this.#state.copies ?? undefined;
  }

  /** What a new session needs to begin with the bytes of this one. */
  get asCopy(): SessionCopy {
    const { upload_id, uploaded_size, sender } = this.#state;
    return { upload_id, uploaded_size, sender };
  }

  /** If this object is the last sender, makes `complete` and `abort` throw `conflict` once another has written. */
  claim(): this {
    if (this.#state.sender === this.#deps.sender) this.#owner = this.#deps.sender;
    return this;
  }

  /** Appends bytes of any length. Throws `conflict` if another sender has written since the last known state. */
  async uploadChunk(chunk: BytesInput, signal?: AbortSignal, onProgress?: (bytes: number) => void): Promise<void> {
    const bytes = bytesArgument(chunk, 'bytes');
    for (let at = 0; at < bytes.length;) {
      const part = bytes.subarray(at, at + this.nextPartBytes(bytes.length - at, onProgress !== undefined));
      at += part.length;
      const put = async (start: number, end: number, call: PutCall) => {
        const body = part.subarray(start, end);
        const state = await this.#deps.calls.data<AcceptedPart>({ ...call, body, headers: octets });
        this.onAccepted?.(body, state);
        return state;
      };
      await this.sendPart(part.length, put, signal);
      onProgress?.(this.uploadedSize);
    }
  }

  /** Called with each part of `uploadChunk` and its response, before `state` changes. */
  protected onAccepted?(part: Uint8Array, response: AcceptedPart): void;

  protected nextPartBytes(readyBytes: number, isPaced: boolean): number {
    const allowedBytes = Math.min(readyBytes, this.#state.chunk_size ?? readyBytes, this.#partBytesMax);
    // Parts of equal size, because a short rest would make the link look slow.
    const wantedBytes = isPaced ? Math.ceil(allowedBytes / Math.ceil(allowedBytes / this.#pacedBytes)) : allowedBytes;
    return this.#deps.nextPartBytes?.(allowedBytes, wantedBytes) ?? wantedBytes;
  }

  /**
   * Uploads a part of `size` bytes. `put` sends its bytes from `start` to `end`, using the given call. After an
   * interruption, the offset is fetched from the server and `put` is called again. After a 413, it is called for fewer bytes.
   */
  protected async sendPart(
    size: number,
    put: (start: number, end: number, call: PutCall) => Promise<SessionState>,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    const end = this.uploadedSize + size;
    const { clock = systemClock } = this.#deps;
    const begun = clock.monotonic();
    for (let stalls = 0; this.uploadedSize < end;) {
      const at = this.uploadedSize;
      const [start, partBytes] = [size - (end - at), Math.min(end - at, this.#partBytesMax)];
      try {
        const path = this.#pathOf('', {
          offset: at,
          sender: this.#deps.sender,
          after: this.#state.sender ?? undefined,
        });
        this.#state = await put(start, start + partBytes, {
          method: 'PUT',
          path,
          partBytes,
          isIdempotent: false,
          signal,
        });
        this.#acceptedBytes = Math.max(this.#acceptedBytes, partBytes);
        stalls = 0;
      } catch (error) {
        if (errorCode(error) === 'too_large' && partBytes > refusedPartBytesMin) {
          this.#partBytesMax = 2 ** Math.floor(Math.log2(partBytes - 1));
          continue;
        }
        if (!(error instanceof CairnError) || !(isBrokenConnection(error) || error.code === 'conflict')) throw error;
        await this.catchUp(error, { start: end - size, end }, signal);
        stalls = this.uploadedSize > at ? 0 : stalls + 1;
        if (stalls > clientLimits.fileStalledAttemptsCountMax) throw error;
        // A proxy may close the connection before its 413 is read, and a page cannot see one that lacks CORS headers.
        if (stalls > 1 && error.code === 'unavailable')
          this.#partBytesMax = Math.min(this.#partBytesMax, Math.max(this.#acceptedBytes, proxiedPartBytes));
        if (stalls > 0) await this.#deps.calls.pause(stalls - 1, signal);
      }
    }
    const milliseconds = Math.max(1, clock.monotonic() - begun);
    this.#pacedBytes = Math.max(pacedPartBytesMin, (size * progressMilliseconds) / milliseconds);
  }

  /** Fetches the state after the failure of a part. Throws `conflict` if another sender has written, or the offset is outside the part. */
  protected async catchUp(cause: unknown, { start, end }: ByteRange, signal: AbortSignal | undefined): Promise<void> {
    const { sender, uploaded_size: at } = this.#state;
    await this.refresh(signal);
    if (!this.#isOnlySender(sender, at) || this.uploadedSize < start || this.uploadedSize > end) {
      throw new CairnError('conflict', 'another sender has changed the upload', { cause });
    }
  }

  /** Call when the server has acknowledged the last byte on another route. */
  protected markFull(): void {
    this.#state = { ...this.#state, uploaded_size: this.fileSize, sender: this.#deps.sender };
  }

  /** True if no other sender has written since the upload was at offset `at` with last sender `before`. */
  #isOnlySender(before: SessionState['sender'], at: number): boolean {
    const { sender } = this.#state;
    return sender === this.#deps.sender || (sender === before && this.uploadedSize <= at);
  }

  #pathOf(step = '', fields: Parameters<typeof query>[0] = {}): string {
    const { path } = this.#deps;
    if (path === undefined) return `/api/v1/uploads/${this.uploadId}${step}${query(fields)}`;
    return `${path}${step}${query({ upload_id: this.uploadId, ...fields })}`;
  }

  /** Fetches the session's state from the server. */
  async refresh(signal?: AbortSignal): Promise<void> {
    this.#state = await this.#deps.calls.data<SessionState>({
      method: 'GET',
      path: this.#pathOf(),
      isIdempotent: true,
      signal,
    });
  }

  /** Completes the upload and creates the file. Throws `invalid_argument` if bytes are missing. */
  async complete(
    signal?: AbortSignal,
    { ifMatch, isRestored, ...others }: CompleteOptions = {},
  ): Promise<UploadedFile> {
    refuseOtherOptions(others);
    const path = this.#pathOf('/complete', { sender: this.#owner, restored: isRestored ? 'true' : undefined });
    return this.#deps.calls.data<UploadedFile>({
      method: 'POST',
      path,
      headers: ifMatch === undefined ? {} : await matchHeader(this.#deps.calls, ifMatch, signal),
      isIdempotent: true,
      signal,
    });
  }

  /** Cancels the upload. */
  async abort(signal?: AbortSignal): Promise<void> {
    const path = this.#pathOf('', { sender: this.#owner });
    await this.#deps.calls.data({ method: 'DELETE', path, isIdempotent: true, signal });
  }

  /** The sizes and checksums of the durable bytes, in order. */
  async *receivedChunks(signal?: AbortSignal): AsyncGenerator<ReceivedChunk, undefined> {
    for (let page = 1; ; page++) {
      const call = getCall(this.#pathOf('/chunks', { page }), signal);
      const found = await this.#deps.calls.data<NumberedPage & { readonly chunks: readonly ReceivedChunk[] }>(call);
      yield* found.chunks;
      if (page * found.page_size >= found.total) return undefined;
    }
  }
}
