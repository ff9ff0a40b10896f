// The envelopes of a streaming request, replayable for retries. A reopenable source is restarted. For any other source
// the first envelopes are buffered, which covers a refusal: that comes before the server accepts a second window.

import { mib } from '../../base/units.js';

/** Bytes of a streamed request buffered for retrying a refused call: more than a server accepts before processing. */
export const clientReplayBufferBytesMax = 2 * mib;

export class RequestEnvelopes {
  readonly #open: () => AsyncGenerator<Uint8Array>;
  readonly #canReopen: boolean;
  readonly #free: ((envelope: Uint8Array) => void) | undefined;
  #source: AsyncGenerator<Uint8Array>;
  /** All envelopes up to the one that exceeds the limit, and after that only the latest. */
  #buffered: Promise<Uint8Array | undefined>[] = [];
  #bufferedBytes = 0;
  #droppedCount = 0;
  /** The latest envelope, if it came after the buffer's limit. Only one attempt ever sends such an envelope. */
  #unshared: Uint8Array | undefined;
  #hasFailed = false;

  /** `free` gets the envelopes that have been sent and that no other attempt can use. */
  constructor(open: () => AsyncGenerator<Uint8Array>, canReopen: boolean, free?: (envelope: Uint8Array) => void) {
    this.#free = free;
    this.#open = open;
    this.#canReopen = canReopen;
    this.#source = open();
  }

  /** True if the request can be replayed from the start. Always false after the source has failed. */
  get canRepeat(): boolean {
    return !this.#hasFailed && (this.#canReopen || this.#droppedCount === 0);
  }

  /** Call at the start of each attempt. */
  begin(): void {
    if (this.#droppedCount === 0) return;
    this.close();
    this.#source = this.#open();
    this.#buffered = [];
    this.#bufferedBytes = 0;
    this.#droppedCount = 0;
  }

  /** Returns the envelope at `index`, or undefined after the last. Call in order. Rejects with the source's error. */
  envelope(index: number): Promise<Uint8Array | undefined> {
    const known = this.#buffered[index - this.#droppedCount];
    if (known !== undefined) return known;
    // Drop now, and not when the envelope arrives: by then the next attempt may have begun. The second call may only find
    // the end, and a request of one envelope stays repeatable whatever its size.
    if (index > 1 && this.#bufferedBytes > clientReplayBufferBytesMax) {
      this.#droppedCount = index;
      this.#buffered = [];
    }
    const next = this.#next(this.#source);
    this.#buffered.push(next);
    return next;
  }

  /** Call when the connection has finished with an envelope. */
  markSent(envelope: Uint8Array): void {
    if (envelope !== this.#unshared) return;
    this.#unshared = undefined;
    this.#free?.(envelope);
  }

  /** Closes the source, which may have a file open. */
  close(): void {
    this.#source.return(undefined).catch(() => {});
  }

  async #next(source: AsyncGenerator<Uint8Array>): Promise<Uint8Array | undefined> {
    const { done, value } = await source.next().catch((error: unknown) => {
      this.#hasFailed = true;
      throw error;
    });
    if (done || source !== this.#source) return undefined;
    this.#bufferedBytes += value.length;
    if (this.#droppedCount > 0) this.#unshared = value;
    return value;
  }
}
