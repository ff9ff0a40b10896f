// A streaming parser for multipart bodies (RFC 2046, section 5.1). It buffers at most one piece of the body, plus the
// start of a part from the previous piece, and reads on only when a part needs more. The preamble and the epilogue are
// ignored.

import type { CairnError } from '../errors.js';
import { storeLimits } from '../limits/store.js';
import { kib } from '../units.js';

const partHeaderBytesMax = 8 * kib;

export interface Part {
  /** Keyed by lower-case name. If a header is repeated, the last one wins. */
  readonly headers: ReadonlyMap<string, string>;
  /** The whole content, if it is small and has already arrived. Callers may keep many such parts. */
  readonly whole: Uint8Array | undefined;
  /** The content as a stream. Requesting the next part skips whatever is still unread. */
  readonly body: AsyncIterable<Uint8Array>;
}

const lineBreak = Buffer.from('\r\n');
const headEnd = Buffer.from('\r\n\r\n');
const [carriageReturn] = lineBreak;
const dash = '-'.charCodeAt(0);

export class MultipartReader {
  readonly #pieces: AsyncIterator<Uint8Array>;
  readonly #malformed: (how: string) => CairnError;
  /** Ends a part. Its only carriage return is its first byte. */
  readonly #delimiter: Buffer;
  /** Received bytes not yet consumed. Starts with a line break, which the first delimiter may lack. */
  #bytes: Buffer = lineBreak;
  /** Whether the next bytes belong to a part or to the preamble. */
  #isInside = true;
  #failure: { readonly error: unknown } | undefined;

  /** `malformed` creates the error for a truncated or invalid body. */
  constructor(body: AsyncIterable<Uint8Array>, boundary: string, malformed: (how: string) => CairnError) {
    this.#pieces = body[Symbol.asyncIterator]();
    this.#delimiter = Buffer.from(`\r\n--${boundary}`);
    this.#malformed = malformed;
  }

  /**
   * Returns the next part, or undefined once the body has been read to its end. Calls must not overlap. With
   * `prefersWhole`, a part that may be short waits for one more piece, since streaming it costs several times as much.
   */
  async next(prefersWhole = false): Promise<Part | undefined> {
    while (this.#isInside) {
      if (this.#take() === undefined) await this.#more();
    }
    while (this.#bytes.length < 2) await this.#more();
    if (this.#bytes[0] === dash && this.#bytes[1] === dash) {
      for (let step = await this.#pieces.next(); !step.done;) step = await this.#pieces.next();
      return undefined;
    }
    const headers = await this.#readHead();
    this.#isInside = true;
    let end = this.#bytes.indexOf(this.#delimiter);
    if (prefersWhole && end < 0 && this.#bytes.length <= storeLimits.packedBlobBytesMax) {
      await this.#more();
      end = this.#bytes.indexOf(this.#delimiter);
    }
    const whole = end < 0 || end > storeLimits.packedBlobBytesMax ? undefined : this.#take(end);
    return { headers, whole, body: this.#read(whole) };
  }

  /** Closes the source without waiting, since its next piece may never arrive. */
  stop(): void {
    this.#pieces.return?.().then(undefined, () => {});
  }

  async *#read(whole: Uint8Array | undefined): AsyncGenerator<Uint8Array> {
    if (whole !== undefined) {
      if (whole.length > 0) yield whole;
      return;
    }
    while (this.#isInside) {
      const run = this.#take();
      if (run === undefined) await this.#more();
      else if (run.length > 0) yield run;
    }
  }

  /** Consumes through the delimiter, or all that cannot be part of one. Undefined if more input is needed. */
  #take(end = this.#bytes.indexOf(this.#delimiter)): Uint8Array | undefined {
    const bytes = this.#bytes;
    if (end >= 0) {
      this.#bytes = bytes.subarray(end + this.#delimiter.length);
      this.#isInside = false;
      return bytes.subarray(0, end);
    }
    const last = bytes.subarray(Math.max(0, bytes.length - this.#delimiter.length + 1));
    const begun = last.lastIndexOf(carriageReturn!);
    const isBegun = begun >= 0 && last.subarray(begun).equals(this.#delimiter.subarray(0, last.length - begun));
    const length = bytes.length - (isBegun ? last.length - begun : 0);
    this.#bytes = bytes.subarray(length);
    return length === 0 ? undefined : bytes.subarray(0, length);
  }

  async #more(): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure.error;
    const { done, value } = await this.#pieces.next().catch((error: unknown) => this.#fail(error));
    if (done) this.#fail(this.#malformed('it ends in the middle of a part'));
    const piece = Buffer.from(value.buffer, value.byteOffset, value.byteLength);
    this.#bytes = this.#bytes.length === 0 ? piece : Buffer.concat([this.#bytes, piece]);
  }

  /** Records the error, so that later reads throw it too. */
  #fail(error: unknown): never {
    this.#failure = { error };
    throw error;
  }

  async #readHead(): Promise<Map<string, string>> {
    let end = this.#bytes.indexOf(headEnd);
    while (end < 0 && this.#bytes.length <= partHeaderBytesMax) {
      await this.#more();
      end = this.#bytes.indexOf(headEnd);
    }
    if (end < 0 || end > partHeaderBytesMax) {
      throw this.#malformed(`the headers of a part exceed ${partHeaderBytesMax} bytes`);
    }
    const head = this.#bytes.toString('utf8', 0, end);
    this.#bytes = this.#bytes.subarray(end + headEnd.length);
    // Unfold continuation lines, which start with whitespace.
    const [padding, ...lines] = head.replace(/\r\n(?=[ \t])/g, '').split('\r\n');
    if (padding!.trim() !== '') throw this.#malformed('unexpected text after a boundary');
    const headers = new Map<string, string>();
    for (const line of lines) {
      const colon = line.indexOf(':');
      if (colon < 1 || /[\r\n]/.test(line)) throw this.#malformed(`invalid header ${JSON.stringify(line)}`);
      headers.set(line.slice(0, colon).toLowerCase(), line.slice(colon + 1).trim());
    }
    return headers;
  }
}
