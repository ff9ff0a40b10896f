// Converts messages between the binary format, which the fast path's methods use, and JSON. The protobuf library does
// the conversion, except for long `bytes` values: its base64 is JavaScript, and a hundred times slower than Node's. It
// sees a short placeholder for each of those.

import { randomBytes } from 'node:crypto';
import {
  type DescMessage,
  fromBinary,
  fromJsonString,
  type JsonReadOptions,
  type Message,
  toBinary,
  toJsonString,
} from '@bufbuild/protobuf';
import { type ReflectMessage, reflect } from '@bufbuild/protobuf/reflect';
import { Code, ConnectError } from '@connectrpc/connect';
import { envelopeHeadBytes, writeEnvelopeHead } from '../../../base/network/envelope.js';
import { base64Length, writeBase64 } from '../call/base64.js';

/** A placeholder is this prefix, which no client ever sees, and an index. Each is whole groups of base64. */
const prefix = randomBytes(18);
const prefixText = prefix.toString('base64');
const [indexBytes, indexCharacters] = [3, 4];
/** In JSON on the fast path, `bytes` values of at least this length use Node's base64. */
const nativeBase64BytesMin = 256;

function placeholder(index: number): Buffer {
  const bytes = Buffer.concat([prefix], prefix.length + indexBytes);
  bytes.writeUIntBE(index, prefix.length, indexBytes);
  return bytes;
}

/** Converts the message of an uncompressed envelope. */
export function jsonEnvelope(schema: DescMessage, envelope: Uint8Array): Uint8Array {
  const message = fromBinary(schema, envelope.subarray(envelopeHeadBytes));
  const values: Buffer[] = [];
  replaceBytes(reflect(schema, message), (value) =>
    value.length < nativeBase64BytesMin ? value : placeholder(values.push(value) - 1),
  );
  const [first, ...rest] = toJsonString(schema, message).split(prefixText);
  const parts = rest.map((part) => ({
    value: values[Buffer.from(part.slice(0, indexCharacters), 'base64').readUIntBE(0, indexBytes)]!,
    after: part.slice(indexCharacters),
  }));
  let length = Buffer.byteLength(first!);
  for (const { value, after } of parts) length += base64Length(value.length) + Buffer.byteLength(after);
  const json = Buffer.allocUnsafe(envelopeHeadBytes + length);
  writeEnvelopeHead(json, length);
  let at = envelopeHeadBytes + json.write(first!, envelopeHeadBytes);
  for (const { value, after } of parts) {
    at += writeBase64(value, json, at);
    at += json.write(after, at);
  }
  return json;
}

const decoder = new TextDecoder();

/** Returns the binary form of a JSON message. Throws the same errors as the general handler. */
export function binaryMessage(schema: DescMessage, json: Uint8Array, options: Partial<JsonReadOptions>): Uint8Array {
  const text = decoder.decode(json);
  const parsed = parseWithPlaceholders(schema, text, options);
  try {
    return toBinary(schema, parsed ?? fromJsonString(schema, text, options));
  } catch (error) {
    throw ConnectError.from(error, Code.InvalidArgument);
  }
}

/** Undefined unless the message is valid, has long strings of standard base64, and all are values of `bytes` fields. */
function parseWithPlaceholders(
  schema: DescMessage,
  text: string,
  options: Partial<JsonReadOptions>,
): Message | undefined {
  const values: Buffer[] = [];
  let [shortened, copied] = ['', 0];
  for (let start = 0, end = text.indexOf('"'); end >= 0; start = end + 1, end = text.indexOf('"', start)) {
    if (end - start < nativeBase64BytesMin) continue;
    const quoted = text.slice(start, end);
    const value = Buffer.from(quoted, 'base64');
    // Node skips invalid characters.
    if (value.toString('base64') !== quoted) continue;
    shortened += text.slice(copied, start) + placeholder(values.push(value) - 1).toString('base64');
    copied = end;
  }
  if (values.length === 0) return undefined;
  shortened += text.slice(copied);
  let message: Message;
  try {
    message = fromJsonString(schema, shortened, options);
  } catch {
    // This error could quote a placeholder.
    return undefined;
  }
  let restoredCount = 0;
  replaceBytes(reflect(schema, message), (value) => {
    if (!prefix.equals(value.subarray(0, -indexBytes))) return value;
    restoredCount++;
    return values[value.readUIntBE(prefix.length, indexBytes)]!;
  });
  return restoredCount === values.length ? message : undefined;
}

/** Visits the singular `bytes` fields of a message, and of the messages in its fields and lists. */
function replaceBytes(message: ReflectMessage, replace: (value: Buffer) => Uint8Array): void {
  for (const field of message.fields) {
    if (!message.isSet(field)) continue;
    if (field.fieldKind === 'message') replaceBytes(message.get(field), replace);
    else if (field.fieldKind === 'list' && field.listKind === 'message') {
      for (const item of message.get(field)) replaceBytes(item as ReflectMessage, replace);
    } else {
      const value = message.get(field);
      if (value instanceof Uint8Array)
        message.set(field, replace(Buffer.from(value.buffer, value.byteOffset, value.length)));
    }
  }
}
