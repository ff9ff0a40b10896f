// The Protocol Buffers wire format, for the messages that every commit and read sends. The generated code takes several
// times as long for them, mostly for reflection and for 64-bit integers. Field numbers must be below 16.

import { CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { EnvelopeWriter, envelopeHeadBytes, fieldLength, numberLength } from '../../base/network/envelope.js';

/** A message to encode. The value at index 0 is field 1. Zero is written too, as a `oneof` requires. */
export type Fields = readonly (number | boolean | Uint8Array | Fields | Repeated | undefined)[];

interface Repeated {
  readonly each: readonly Fields[];
}

const wireTypes = { varint: 0, fixed64: 1, bytes: 2, fixed32: 5 } as const;

/** Returns the message in a gRPC envelope. */
export function encodeEnvelope(fields: Fields, allocate?: (length: number) => Uint8Array): Uint8Array {
  const writer = new EnvelopeWriter(lengthOf(fields), allocate);
  writeFields(writer, fields);
  return writer.finish();
}

export function encodeFields(fields: Fields): Uint8Array {
  return encodeEnvelope(fields).subarray(envelopeHeadBytes);
}

function lengthOf(fields: Fields): number {
  let length = 0;
  for (const value of fields) {
    if (typeof value !== 'object') length += value === undefined ? 0 : numberLength(Number(value));
    else if (value instanceof Uint8Array) length += fieldLength(value.length);
    else if ('each' in value) for (const item of value.each) length += fieldLength(lengthOf(item));
    else length += fieldLength(lengthOf(value));
  }
  return length;
}

function writeFields(writer: EnvelopeWriter, fields: Fields): void {
  let tag = 0;
  for (const value of fields) {
    tag += 8;
    if (value === undefined) continue;
    if (typeof value !== 'object') writer.tag(tag, Number(value));
    else if (value instanceof Uint8Array) {
      writer.tag(tag | wireTypes.bytes, value.length);
      writer.bytes(value);
    } else {
      for (const item of 'each' in value ? value.each : [value]) {
        writer.tag(tag | wireTypes.bytes, lengthOf(item));
        writeFields(writer, item);
      }
    }
  }
}

const noBytes = new Uint8Array(0);
const malformed = () => new CairnError('invalid_argument', 'malformed Protocol Buffers message');

/** A received message. Its methods take a field number, and throw `invalid_argument` for malformed bytes. */
export class WireMessage {
  /** For each field: its tag, its value or length, and the position after that. */
  readonly #fields: number[] = [];
  #at: number;

  constructor(
    private readonly source: Uint8Array,
    start = 0,
    end = source.length,
  ) {
    for (this.#at = start; this.#at < end; ) {
      if (this.#fields.length > 3 * protocolLimits.requestMessageFieldsCountMax) throw malformed();
      const tag = this.#varint();
      const type = tag % 8;
      if (type === wireTypes.fixed64 || type === wireTypes.fixed32) this.#at += type === wireTypes.fixed64 ? 8 : 4;
      else if (type === wireTypes.varint || type === wireTypes.bytes) {
        const value = this.#varint();
        this.#fields.push(tag, value, this.#at);
        if (type === wireTypes.bytes) this.#at += value;
      } else throw malformed();
    }
    if (this.#at > end) throw malformed();
  }

  number(field: number): number {
    return this.optionalNumber(field) ?? 0;
  }

  optionalNumber(field: number): number | undefined {
    const at = this.#find(8 * field);
    if (at < 0) return undefined;
    const value = this.#fields[at + 1]!;
    if (Number.isSafeInteger(value)) return value;
    throw new CairnError('invalid_argument', `invalid index, term or id: ${value}`);
  }

  flag(field: number): boolean {
    return this.number(field) !== 0;
  }

  /** Returns a view. */
  bytes(field: number): Uint8Array {
    return this.optionalBytes(field) ?? noBytes;
  }

  optionalBytes(field: number): Uint8Array | undefined {
    const at = this.#find(8 * field + wireTypes.bytes);
    return at < 0 ? undefined : this.source.subarray(this.#fields[at + 2], this.#endAt(at));
  }

  message(field: number): WireMessage | undefined {
    const at = this.#find(8 * field + wireTypes.bytes);
    return at < 0 ? undefined : this.#messageAt(at);
  }

  repeated<T>(field: number, decode: (item: WireMessage) => T): T[] {
    const items: T[] = [];
    for (let at = 0; at < this.#fields.length; at += 3) {
      if (this.#fields[at] === 8 * field + wireTypes.bytes) items.push(decode(this.#messageAt(at)));
    }
    return items;
  }

  #messageAt(at: number): WireMessage {
    return new WireMessage(this.source, this.#fields[at + 2], this.#endAt(at));
  }

  #endAt(at: number): number {
    return this.#fields[at + 1]! + this.#fields[at + 2]!;
  }

  /** The last occurrence counts. */
  #find(tag: number): number {
    let at = this.#fields.length - 3;
    while (at >= 0 && this.#fields[at] !== tag) at -= 3;
    return at;
  }

  #varint(): number {
    for (let value = 0, factor = 1; this.#at < this.source.length && factor < 2 ** 64; factor *= 128) {
      const byte = this.source[this.#at++]!;
      value += (byte & 127) * factor;
      if (byte < 128) return value;
    }
    throw malformed();
  }
}
