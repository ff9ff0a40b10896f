// The canonical subset of the Protocol Buffers encoding that tree nodes use. Each message has exactly one encoding:
// fields in numeric order, each at most once unless repeated; minimal varints; default values omitted unless the field
// is optional; no unknown fields.

import { CairnError } from '../../base/errors.js';

const utf8Encoder = new TextEncoder();
/** A leading byte order mark is part of the name, and is preserved. */
const utf8Decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

export class WireWriter {
  #bytes = new Uint8Array(8192);
  #length = 0;

  /** Returns the message and resets the writer. */
  take(): Uint8Array {
    const message = this.#bytes.slice(0, this.#length);
    this.#length = 0;
    return message;
  }

  /** Writes an unsigned integer up to 2⁵³ − 1. Zero is omitted. */
  number(tag: number, value: number): void {
    if (value === 0) return;
    this.#reserve(9);
    this.#bytes[this.#length++] = tag;
    this.#varint(value);
  }

  /** Writes an optional `sint64` in [−2⁵², 2⁵²), including zero. The tag may take two bytes. */
  signed(tag: number, value: number): void {
    this.#reserve(10);
    this.#varint(tag);
    this.#varint(value < 0 ? -2 * value - 1 : 2 * value);
  }

  bytes(tag: number, value: Uint8Array): void {
    this.message(tag, () => {
      this.#reserve(value.length);
      this.#bytes.set(value, this.#length);
      this.#length += value.length;
    });
  }

  text(tag: number, value: string): void {
    this.message(tag, () => {
      this.#reserve(value.length * 3);
      this.#length += utf8Encoder.encodeInto(value, this.#bytes.subarray(this.#length)).written;
    });
  }

  /** Writes the output of `write` as one length-delimited field, even if it is empty. */
  message(tag: number, write: () => void): void {
    this.#reserve(10);
    this.#bytes[this.#length++] = tag;
    const start = this.#length + 1;
    this.#length = start;
    write();
    const length = this.#length - start;
    // One byte was reserved for the length. If it needs more, shift the content.
    const lengthBytes = varintLength(length);
    if (lengthBytes > 1) {
      this.#reserve(lengthBytes);
      this.#bytes.copyWithin(start + lengthBytes - 1, start, start + length);
    }
    this.#length = start - 1;
    this.#varint(length);
    this.#length += length;
  }

  #varint(value: number): void {
    let rest = value;
    while (rest > 127) {
      this.#bytes[this.#length++] = (rest % 128) + 128;
      rest = Math.floor(rest / 128);
    }
    this.#bytes[this.#length++] = rest;
  }

  #reserve(count: number): void {
    if (this.#length + count <= this.#bytes.length) return;
    const larger = new Uint8Array(Math.max(2 * this.#bytes.length, this.#length + count));
    larger.set(this.#bytes.subarray(0, this.#length));
    this.#bytes = larger;
  }
}

function varintLength(value: number): number {
  let length = 1;
  for (let rest = value; rest > 127; rest = Math.floor(rest / 128)) length++;
  return length;
}

/** Reads fields in the order that the caller requests them, and rejects any others with `invalid_argument`. */
export class WireReader {
  #at: number;

  /** Reads `source` from `start` to `end`. Returned byte arrays are views of it. */
  constructor(
    private readonly source: Uint8Array,
    start = 0,
    private readonly end = source.length,
  ) {
    this.#at = start;
  }

  /** Returns the field's value, or 0 if it is omitted. */
  number(tag: number): number {
    if (!this.#take(tag)) return 0;
    const value = this.#varint();
    if (value === 0) throw this.failure('a default value is encoded');
    return value;
  }

  /** Returns undefined if the field is omitted. */
  signed(tag: number): number | undefined {
    if (!this.#take(tag)) return undefined;
    const value = this.#varint();
    return value % 2 === 0 ? value / 2 : -(value + 1) / 2;
  }

  text(tag: number): string | undefined {
    const value = this.bytes(tag);
    if (value === undefined) return undefined;
    try {
      return utf8Decoder.decode(value);
    } catch (cause) {
      throw this.failure('a string is not UTF-8', cause);
    }
  }

  bytes(tag: number): Uint8Array | undefined {
    if (!this.#take(tag)) return undefined;
    const start = this.#skipLength();
    return this.source.subarray(start, this.#at);
  }

  message(tag: number): WireReader | undefined {
    if (!this.#take(tag)) return undefined;
    const start = this.#skipLength();
    return new WireReader(this.source, start, this.#at);
  }

  /** Fails if anything is left to read. */
  finish(): void {
    if (this.#at !== this.end) throw this.failure('a field is unknown, repeated or out of order');
  }

  failure(reason: string, cause?: unknown): CairnError {
    return new CairnError('invalid_argument', `invalid tree node: ${reason} before byte ${this.#at}`, { cause });
  }

  #take(tag: number): boolean {
    const isLong = tag > 127;
    if (this.#at >= this.end || this.source[this.#at] !== (isLong ? (tag & 127) | 128 : tag)) return false;
    if (isLong && (this.#at + 1 >= this.end || this.source[this.#at + 1] !== tag >> 7)) return false;
    this.#at += isLong ? 2 : 1;
    return true;
  }

  #skipLength(): number {
    const length = this.#varint();
    const start = this.#at;
    if (length > this.end - start) throw this.failure('a field extends past its message');
    this.#at = start + length;
    return start;
  }

  #varint(): number {
    let value = 0;
    for (let scale = 1; scale < 2 ** 53; scale *= 128) {
      if (this.#at >= this.end) throw this.failure('a varint is truncated');
      const byte = this.source[this.#at++]!;
      value += (byte & 127) * scale;
      if (byte > 127) continue;
      if (byte === 0 && scale > 1) throw this.failure('a varint is not minimal');
      if (!Number.isSafeInteger(value)) break;
      return value;
    }
    throw this.failure('a varint is too large');
  }
}
