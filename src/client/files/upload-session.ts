// An upload that can be broken off and continued, by this process or another: the server keeps what came, and says how far it
// is. Every step may be made twice, so each is repeated if it fails on the way. Each object sends under a name of its own, which
// the server remembers. So it can tell whether bytes that came meanwhile are its own, and never sends after another sender's.

import { parseTime } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { type BytesInput, bytesArgument } from '../content-argument.js';
import { isBrokenConnection } from '../transport/error-codes.js';
import type { SessionState, UploadedFile } from './file-shapes.js';
import type { FileCalls, HttpCall, SentBody } from './http-call.js';

/** A call that sends a part, but for the part. */
export type PutCall = Omit<HttpCall, 'headers' | 'body'>;

export const octets = { 'content-type': 'application/octet-stream' };

export interface UploadSessionDeps {
  readonly calls: FileCalls;
  /** The name that this object sends under; no other object has it. */
  readonly sender: string;
  /** Changes the form in which bytes are sent. */
  readonly prepare?: ((sent: SentBody) => Promise<SentBody>) | undefined;
}

export class UploadSession {
  readonly #deps: UploadSessionDeps;
  #state: SessionState;

  constructor(deps: UploadSessionDeps, state: SessionState) {
    this.#deps = deps;
    this.#state = state;
  }

  /** The state of the session as far as this object knows it. */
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

  /** When the session was made, in milliseconds of Unix time, to the second. */
  get createdAt(): number {
    return parseTime(this.#state.created_at);
  }

  /** Where the next part begins. */
  get uploadedSize(): number {
    return this.#state.uploaded_size;
  }

  /** `fail` if the upload fails when its name is taken; undefined if the server does not say. */
  get ifExists(): 'version' | 'fail' | undefined {
    return this.#state.if_exists;
  }

  /** On how many servers all of it must be; undefined if nobody has said. */
  get copiesMin(): number | undefined {
    return this.#state.copies ?? undefined;
  }

  /** Sends the next part, of any length. Throws `conflict` if another sender has sent since the state that this object knows. */
  async uploadChunk(chunk: BytesInput, signal?: AbortSignal): Promise<void> {
    const bytes = bytesArgument(chunk, 'bytes');
    const { calls, prepare } = this.#deps;
    const most = this.#state.chunk_size ?? bytes.length;
    for (let at = 0; at < bytes.length; at += most) {
      const part = bytes.subarray(at, at + most);
      const put = async (start: number, call: PutCall) => {
        const sent = { body: part.subarray(start), headers: octets };
        return calls.data<SessionState>({ ...call, ...(prepare === undefined ? sent : await prepare(sent)) });
      };
      await this.sendPart(part.length, put, signal);
    }
  }

  /**
   * Brings a part of so many bytes to the server. `put` sends what follows its byte `start`, by the call that it is given, and is
   * called again where that was broken off: only the server knows how much has arrived.
   */
  protected async sendPart(
    size: number,
    put: (start: number, call: PutCall) => Promise<SessionState>,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    const end = this.uploadedSize + size;
    for (let standstills = 0; this.uploadedSize < end; ) {
      const at = this.uploadedSize;
      try {
        const path = `/api/v1/uploads/${this.uploadId}?${this.#place()}`;
        this.#state = await put(size - (end - at), { method: 'PUT', path, isIdempotent: false, signal });
      } catch (error) {
        if (!(error instanceof CairnError) || !(isBrokenConnection(error) || error.code === 'conflict')) throw error;
        const { sender } = this.#state;
        await this.refresh(signal);
        if (!this.#isAlone(sender, at) || this.uploadedSize < end - size || this.uploadedSize > end) {
          throw new CairnError('conflict', 'the upload is no longer where this sender has left it', { cause: error });
        }
        standstills = this.uploadedSize > at ? 0 : standstills + 1;
        if (standstills > limits.fileStandstillsCountMax) throw error;
        if (standstills > 0) await this.#deps.calls.pause(standstills - 1, signal);
      }
    }
  }

  /** Whether no bytes of others have come since the server had `at` of them, the last from `before`. */
  #isAlone(before: SessionState['sender'], at: number): boolean {
    const { sender } = this.#state;
    // Earlier releases know of no senders.
    return sender === undefined || sender === this.#deps.sender || (sender === before && this.uploadedSize <= at);
  }

  #place(): URLSearchParams {
    const { uploaded_size, sender } = this.#state;
    const place = new URLSearchParams({ offset: `${uploaded_size}`, sender: this.#deps.sender });
    if (typeof sender === 'string') place.set('after', sender);
    return place;
  }

  /** Asks the server how far the upload is. */
  async refresh(signal?: AbortSignal): Promise<void> {
    const path = `/api/v1/uploads/${this.uploadId}`;
    this.#state = await this.#deps.calls.data<SessionState>({ method: 'GET', path, isIdempotent: true, signal });
  }

  /** Makes the file. Throws `invalid_argument` while bytes are missing. */
  complete(signal?: AbortSignal): Promise<UploadedFile> {
    const path = `/api/v1/uploads/${this.uploadId}/complete`;
    return this.#deps.calls.data<UploadedFile>({ method: 'POST', path, isIdempotent: true, signal });
  }

  /** Gives the upload up. */
  async abort(): Promise<void> {
    const path = `/api/v1/uploads/${this.uploadId}`;
    await this.#deps.calls.data({ method: 'DELETE', path, isIdempotent: true });
  }
}
