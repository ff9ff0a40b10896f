// Validates content at the library boundary. Accepts any binary type, and encodes strings as UTF-8. Anything else
// throws `invalid_argument` with the argument's name, so that no value is silently coerced and stored.

import { slicesOf } from '../base/bytes.js';
import type { BlobSource } from '../base/store/blob-store.js';
import { asIterable, wrongArgument, wrongType } from './arguments.js';

/** Bytes in memory, or text to be stored as UTF-8. */
export type BytesInput = ArrayBufferView | ArrayBuffer | string;

export type ContentInput = BytesInput | Blob | Iterable<BytesInput> | AsyncIterable<BytesInput>;

interface NodeStreamState {
  readonly readableEncoding: string | null;
  readonly readableEnded: boolean;
  readonly readableDidRead: boolean;
}

const encoder = new TextEncoder();

export function isBytesInput(value: unknown): value is BytesInput {
  return ArrayBuffer.isView(value) || typeof value === 'string' || isArrayBuffer(value);
}

/** Avoids `instanceof`, which fails for buffers from another realm, such as an iframe or a test runner's sandbox. */
function isArrayBuffer(value: unknown): value is ArrayBuffer {
  return Object.prototype.toString.call(value) === '[object ArrayBuffer]';
}

/** Does not copy binary input. */
export function bytesArgument(value: BytesInput, name: string): Uint8Array {
  if (value instanceof Uint8Array) return value;
  if (ArrayBuffer.isView(value)) return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
  if (isArrayBuffer(value)) return new Uint8Array(value);
  if (typeof value !== 'string') throw wrongType(name, 'bytes or a string', value);
  if (!value.isWellFormed()) throw wrongArgument(name, 'contains an unpaired surrogate, which UTF-8 cannot encode');
  return encoder.encode(value);
}

/** Returns bytes, or a stream that throws at the first piece of an invalid type. */
export function sourceArgument(value: ContentInput, name: string): BlobSource {
  if (isBytesInput(value)) return bytesArgument(value, name);
  if (value instanceof Blob) return slicesOf(value);
  const pieces = asIterable(value);
  if (typeof pieces !== 'object' || pieces === null || !(Symbol.asyncIterator in pieces || Symbol.iterator in pieces)) {
    throw wrongType(name, 'bytes, a string, a Blob or a stream', value);
  }
  const stream = value as Partial<NodeStreamState>;
  // A consumed stream would otherwise be stored as empty content.
  if (stream.readableEnded && stream.readableDidRead)
    throw wrongArgument(name, 'has already been consumed: open it again');
  // A Node stream with an encoding yields decoded text. Only valid UTF-8 round-trips to the same bytes.
  const encoding = stream.readableEncoding;
  if (typeof encoding === 'string' && !/^utf-?8$/i.test(encoding)) {
    throw wrongArgument(name, `decodes its bytes as ${encoding}: open it without an encoding`);
  }
  return { [Symbol.asyncIterator]: () => new CheckedPieces(pieces, name, typeof encoding === 'string') };
}

/** Like `sourceArgument`, but always returns an iterable. */
export function piecesArgument(value: ContentInput, name: string): Iterable<Uint8Array> | AsyncIterable<Uint8Array> {
  const source = sourceArgument(value, name);
  return source instanceof Uint8Array ? [source] : source;
}

/** Not a generator, because `return` must reach the source even while a `next` is pending. */
class CheckedPieces implements AsyncIterator<Uint8Array> {
  readonly #pieces: Iterator<BytesInput> | AsyncIterator<BytesInput>;
  readonly #name: string;
  readonly #isDecoded: boolean;
  /** A high surrogate left over from the end of the previous piece. */
  #carried = '';

  constructor(source: Iterable<BytesInput> | AsyncIterable<BytesInput>, name: string, isDecoded: boolean) {
    this.#pieces = Symbol.asyncIterator in source ? source[Symbol.asyncIterator]() : source[Symbol.iterator]();
    this.#name = `a piece of ${name}`;
    this.#isDecoded = isDecoded;
  }

  async next(): Promise<IteratorResult<Uint8Array>> {
    const { done, value } = await this.#pieces.next();
    try {
      if (!done && typeof value === 'string') return { value: this.#encode(value) };
      // Throws, because the low surrogate can no longer follow.
      if (this.#carried !== '') bytesArgument(this.#carried, this.#name);
      return done ? { done, value: undefined } : { value: bytesArgument(value, this.#name) };
    } catch (error) {
      this.return().catch(() => {});
      throw error;
    }
  }

  async return(): Promise<IteratorResult<Uint8Array>> {
    await this.#pieces.return?.();
    return { done: true, value: undefined };
  }

  #encode(piece: string): Uint8Array {
    if (this.#isDecoded && piece.includes('\ufffd')) {
      throw wrongArgument(
        this.#name,
        'contains U+FFFD, which replaces invalid UTF-8: open the stream without an encoding',
      );
    }
    const text = this.#carried + piece;
    const end = /[\ud800-\udbff]/.test(text.slice(-1)) ? text.length - 1 : text.length;
    this.#carried = text.slice(end);
    return bytesArgument(text.slice(0, end), this.#name);
  }
}
