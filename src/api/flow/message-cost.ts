// Counts the fields of a message before it is decoded. A decoder allocates an object per field and a field can be two
// bytes long, so a message's length says little about the cost of decoding it. Counting retains no memory.

import { type DescField, type DescMessage, ScalarType } from '@bufbuild/protobuf';
import { BinaryReader, WireType } from '@bufbuild/protobuf/wire';

/** Nesting depth of a message. */
const messageDepthMax = 32;

/** How a field is encoded. */
interface FieldShape {
  readonly wireType: WireType;
  /** Whether the values may use packed encoding. */
  readonly isPackable?: boolean;
  readonly nested?: () => MessageShape;
}

/** By field number. */
type MessageShape = ReadonlyMap<number, FieldShape>;

/**
 * Counts the fields of a binary protobuf message, including nested and unknown fields and each value of a packed list.
 * Stops at `countMax + 1`. Throws if the message is malformed.
 *
 * The decoder ignores the wire type of a known field, and lets a nested message overrun its length. This function
 * rejects both; otherwise the decoder could find fields where this function saw one string.
 */
export function countBinaryFields(schema: DescMessage, bytes: Uint8Array, countMax: number): number {
  const reader = new BinaryReader(bytes);
  let count = 0;
  const endOfField = () => {
    const length = reader.uint32();
    return reader.pos + length;
  };
  const refuseOverrun = (end: number) => {
    if (count <= countMax && reader.pos !== end) throw new Error('a field runs past the end of its message');
  };
  const walk = (shape: MessageShape, end: number, depth: number) => {
    if (depth > messageDepthMax) throw new Error('messages are nested too deeply');
    while (reader.pos < end && ++count <= countMax) {
      const [number, wireType] = reader.tag();
      const field = shape.get(number);
      if (field?.isPackable && wireType === WireType.LengthDelimited) {
        const listEnd = endOfField();
        while (reader.pos < listEnd && ++count <= countMax) reader.skip(field.wireType);
        refuseOverrun(listEnd);
      } else if (field !== undefined && field.wireType !== wireType) {
        throw new Error(`field ${number} has wire type ${wireType}, expected ${field.wireType}`);
      } else if (field?.nested !== undefined) walk(field.nested(), endOfField(), depth + 1);
      else if (field === undefined && shape.has(mapEntryMark))
        throw new Error(`unknown field ${number} in a map entry`);
      else {
        const { length } = reader.skip(wireType, number);
        // The fields inside a group cost time as well.
        if (wireType === WireType.StartGroup) count = Math.min(count + (length >>> 1), countMax + 1);
      }
    }
    refuseOverrun(end);
  };
  walk(shapeOf(schema), bytes.length, 1);
  return Math.min(count, countMax + 1);
}

const [quote, backslash, comma, openBrace, openBracket] = Array.from('"\\,{[', (text) => text.charCodeAt(0));

/** Estimates the number of values in JSON by counting objects, arrays and commas. Stops at `countMax + 1`. */
export function countJsonFields(bytes: Uint8Array, countMax: number): number {
  let count = 0;
  let isInString = false;
  for (let at = 0; at < bytes.length && count <= countMax; at++) {
    const byte = bytes[at];
    if (byte === quote) isInString = !isInString;
    else if (isInString) at += byte === backslash ? 1 : 0;
    else if (byte === comma || byte === openBrace || byte === openBracket) count++;
  }
  return count;
}

/** An invalid field number that marks a map entry, in which the decoder does not skip unknown fields. */
const mapEntryMark = 0;
const shapes = new WeakMap<DescMessage, MessageShape>();

function shapeOf(schema: DescMessage): MessageShape {
  let shape = shapes.get(schema);
  if (shape === undefined) {
    shape = new Map(schema.fields.map((field) => [field.number, fieldShape(field)]));
    shapes.set(schema, shape);
  }
  return shape;
}

function fieldShape(field: DescField): FieldShape {
  const { message, scalar = ScalarType.INT32 } = field;
  const value: FieldShape =
    message === undefined
      ? { wireType: wireTypeOf(scalar) }
      : { wireType: WireType.LengthDelimited, nested: () => shapeOf(message) };
  if (field.fieldKind === 'list') return { ...value, isPackable: value.wireType !== WireType.LengthDelimited };
  if (field.fieldKind !== 'map') return value;
  const key = { wireType: wireTypeOf(field.mapKey) };
  const entry = new Map<number, FieldShape>([[mapEntryMark, key]]).set(1, key).set(2, value);
  return { wireType: WireType.LengthDelimited, nested: () => entry };
}

function wireTypeOf(scalar: ScalarType): WireType {
  switch (scalar) {
    case ScalarType.STRING:
    case ScalarType.BYTES:
      return WireType.LengthDelimited;
    case ScalarType.DOUBLE:
    case ScalarType.FIXED64:
    case ScalarType.SFIXED64:
      return WireType.Bit64;
    case ScalarType.FLOAT:
    case ScalarType.FIXED32:
    case ScalarType.SFIXED32:
      return WireType.Bit32;
    default:
      return WireType.Varint;
  }
}
