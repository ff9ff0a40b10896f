// The protobuf library is the oracle.

import { create, fromJsonString, toBinary, toJsonString } from '@bufbuild/protobuf';
import { expect, it } from 'vitest';
import { binaryMessage, jsonEnvelope } from '../../../../src/api/rpc/fast-path/json-messages.js';
import { envelopeOf } from '../../../../src/base/network/envelope.js';
import { BatchReadResponseSchema as schema } from '../../../../src/gen/cairn/v1/blob_service_pb.js';
import { seededRandom } from '../../../support/simulation/random.js';

const random = seededRandom(1);
const bytes = Buffer.from(random.bytes(1000));
const long = bytes.toString('base64');
const hex = (message: Uint8Array) => Buffer.from(message).toString('hex');

it('writes the same JSON as the library', () => {
  const items = [0, 1, 999, 1000, 1001, 49_152, 100_001].map((size) => ({
    data: random.bytes(size),
    status: { message: 'größe "😀"' },
  }));
  const message = create(schema, { items });
  const want = envelopeOf(Buffer.from(toJsonString(schema, message)));
  expect(hex(jsonEnvelope(schema, envelopeOf(toBinary(schema, message))))).toBe(hex(want));
});

it.each([
  { name: 'values out of field order', item: `"data": "${long}", "digest": {"blake3": "AAAA${long}"}` },
  { name: 'URL-safe base64', item: `"data": "${bytes.toString('base64url')}"` },
  { name: 'escapes', item: `"data": "${long.replaceAll('/', '\\/')}"` },
  { name: 'inner padding', item: `"data": "${long}${long}"` },
  { name: 'base64 in a string field', item: `"data": "${long}", "status": {"message": "${long}"}` },
  { name: 'base64 in an unknown field', item: `"other": "${long}"` },
])('reads $name as the library does', ({ item }) => {
  const text = `{"items": [{${item}}]}`;
  const want = toBinary(schema, fromJsonString(schema, text, { ignoreUnknownFields: true }));
  expect(hex(binaryMessage(schema, Buffer.from(text), { ignoreUnknownFields: true }))).toBe(hex(want));
});

it.each([
  { name: 'an invalid character', item: `"data": "****${long}"` },
  { name: 'a repeated key', item: `"data": "${long}", "data": "${long}"` },
  { name: 'base64 as a number', item: `"digest": {"sizeBytes": "${long}"}` },
])('refuses $name', ({ item }) => {
  expect(() => binaryMessage(schema, Buffer.from(`{"items": [{${item}}]}`), {})).toThrow('[invalid_argument]');
});

it('can refuse an unknown field beside long content', () => {
  const json = Buffer.from(`{"items": [{"data": "${long}"}], "dryRun": true}`);
  expect(() => binaryMessage(schema, json, { ignoreUnknownFields: false })).toThrow('"dryRun" is unknown');
});
