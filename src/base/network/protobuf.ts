// The general writer and reader of the Protocol Buffers wire format, for hand-written codecs. The generated code takes several
// times as long, mostly for reflection and for 64-bit integers, and takes longer to load than an RPC takes to run.

import { EnvelopeWriter, envelopeHeadBytes, fieldLength, numberLength } from './envelope.js';

/** A message to encode. The value at index 0 is field 1, and the last is at most 15. Zero is written too, as a `oneof` requires. */
export type Fields = readonly (number | boolean | Uint8Array | Fields | Repeated | undefined)[];

interface Repeated {
  readonly each: readonly (Uint8Array | Fields)[];
}

export const wireTypes = { varint: 0, fixed64: 1, bytes: 2, fixed32: 5 } as const;

/** Returns the message in a gRPC envelope. */
export function encodeEnvelope(fields: Fields, allocate?: (length: number) => Uint8Array): Uint8Array {
  const writer = new EnvelopeWriter(lengthOf(fields), allocate);
  writeFields(writer, fields);
  return writer.finish();
}

export function encodeFields(fields: Fields): Uint8Array {
  return encodeEnvelope(fields).subarray(envelopeHeadBytes);
}

function lengthOf(fields: Uint8Array | Fields): number {
  if (ArrayBuffer.isView(fields)) return fields.length;
  let length = 0;
  for (const value of fields) {
    if (typeof value !== 'object') length += value === undefined ? 0 : numberLength(Number(value));
    else if (ArrayBuffer.isView(value)) length += fieldLength(value.length);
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
    else if (ArrayBuffer.isView(value) || !('each' in value)) writeDelimited(writer, tag, value);
    else for (const item of value.each) writeDelimited(writer, tag, item);
  }
}

function writeDelimited(writer: EnvelopeWriter, tag: number, value: Uint8Array | Fields): void {
  writer.tag(tag | wireTypes.bytes, lengthOf(value));
  if (ArrayBuffer.isView(value)) writer.bytes(value);
  else writeFields(writer, value);
}

/** A cursor over the fields of a message. Its methods throw the result of `malformed` for invalid or truncated bytes. */
export class FieldReader {
  field = 0;
  wireType = 0;
  /** The field's value, or the length of its bytes. It is inexact above 2⁵³. */
  number = 0;
  /** The offset of the field's bytes in `source`. */
  start = 0;

  constructor(
    private readonly source: Uint8Array,
    private readonly malformed: () => Error,
    private at = 0,
    private readonly end = source.length,
  ) {}

  next(): boolean {
    if (this.at >= this.end) return false;
    const tag = this.#varint();
    const type = tag % 8;
    this.field = Math.floor(tag / 8);
    this.wireType = type;
    if (type === wireTypes.varint || type === wireTypes.bytes) this.number = this.#varint();
    else if (type === wireTypes.fixed64) this.number = 8;
    else if (type === wireTypes.fixed32) this.number = 4;
    else throw this.malformed();
    this.start = this.at;
    if (type !== wireTypes.varint) this.at += this.number;
    if (this.field === 0 || this.at > this.end) throw this.malformed();
    return true;
  }

  /** Returns the field's bytes, as a view. */
  bytes(): Uint8Array {
    if (this.wireType !== wireTypes.bytes) throw this.malformed();
    return this.source.subarray(this.start, this.at);
  }

  /** Returns a cursor over the field's nested message. */
  message(): FieldReader {
    if (this.wireType !== wireTypes.bytes) throw this.malformed();
    return new FieldReader(this.source, this.malformed, this.start, this.at);
  }

  #varint(): number {
    for (let value = 0, factor = 1; this.at < this.end && factor < 2 ** 64; factor *= 128) {
      const byte = this.source[this.at++]!;
      value += (byte & 127) * factor;
      if (byte < 128) return value;
    }
    throw this.malformed();
  }
}
