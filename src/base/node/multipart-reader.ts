// Reads a multipart body (RFC 2046, section 5.1) part by part, as its bytes come. At most one piece of the body is held, with the
// beginning of a part before it, and the next is asked for only when a part needs it. What stands before the first part and behind
// the last is ignored.

import type { CairnError } from '../errors.js';
import { limits } from '../limits.js';

export interface Part {
  /** By lower-case name; of several headers with one name the last. */
  readonly headers: ReadonlyMap<string, string>;
  /** All of its bytes, if they are here already and few: callers may hold many such parts at once. */
  readonly whole: Uint8Array | undefined;
  /** Its bytes. Must be read before the next part is asked for, which skips the rest of this one. */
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
  /** What has come and was not taken. The first delimiter may lack its line break. */
  #bytes: Buffer = lineBreak;
  /** The next bytes belong to a part, or to what stands before the first. */
  #isInside = true;
  #failure: { readonly error: unknown } | undefined;

  /** `malformed` makes the error for a body that is cut off, or is no multipart body. */
  constructor(body: AsyncIterable<Uint8Array>, boundary: string, malformed: (how: string) => CairnError) {
    this.#pieces = body[Symbol.asyncIterator]();
    this.#delimiter = Buffer.from(`\r\n--${boundary}`);
    this.#malformed = malformed;
  }

  /**
   * Undefined after the last part. Then the body has been read to its end. Calls must not overlap. With `prefersWhole` a part that may
   * be short waits for one more piece: read as a stream, it costs as much as several whole ones.
   */
  async next(prefersWhole = false): Promise<Part | undefined> {
    while (this.#isInside) {
      if (this.#take() === undefined) await this.#more();
    }
    while (this.#bytes.length < 2) await this.#more();
    if (this.#bytes[0] === dash && this.#bytes[1] === dash) {
      for (let step = await this.#pieces.next(); !step.done; ) step = await this.#pieces.next();
      return undefined;
    }
    const headers = await this.#readHead();
    this.#isInside = true;
    let end = this.#bytes.indexOf(this.#delimiter);
    if (prefersWhole && end < 0 && this.#bytes.length <= limits.packedBlobBytesMax) {
      await this.#more();
      end = this.#bytes.indexOf(this.#delimiter);
    }
    const whole = end < 0 || end > limits.packedBlobBytesMax ? undefined : this.#take(end);
    return { headers, whole, body: this.#read(whole) };
  }

  /** To be called when no further part is wanted. Does not wait: the next piece may come late or never. */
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

  /** Takes the bytes up to the delimiter, and the delimiter. Before that has come, takes what is here; undefined for nothing. */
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
    if (done) this.#fail(this.#malformed('it ends before its last part does'));
    const piece = Buffer.from(value.buffer, value.byteOffset, value.byteLength);
    this.#bytes = this.#bytes.length === 0 ? piece : Buffer.concat([this.#bytes, piece]);
  }

  /** Whoever reads on gets the same error again. */
  #fail(error: unknown): never {
    this.#failure = { error };
    throw error;
  }

  async #readHead(): Promise<Map<string, string>> {
    let end = this.#bytes.indexOf(headEnd);
    while (end < 0 && this.#bytes.length <= limits.partHeaderBytesMax) {
      await this.#more();
      end = this.#bytes.indexOf(headEnd);
    }
    if (end < 0 || end > limits.partHeaderBytesMax) {
      throw this.#malformed(`the headers of a part have more than ${limits.partHeaderBytesMax} bytes`);
    }
    const head = this.#bytes.toString('utf8', 0, end);
    this.#bytes = this.#bytes.subarray(end + headEnd.length);
    // A line that begins with a space goes on with the one before it.
    const [padding, ...lines] = head.replace(/\r\n(?=[ \t])/g, '').split('\r\n');
    if (padding!.trim() !== '') throw this.#malformed('something stands behind a boundary');
    const headers = new Map<string, string>();
    for (const line of lines) {
      const colon = line.indexOf(':');
      if (colon < 1 || /[\r\n]/.test(line)) throw this.#malformed(`${JSON.stringify(line)} is no header`);
      headers.set(line.slice(0, colon).toLowerCase(), line.slice(colon + 1).trim());
    }
    return headers;
  }
}
