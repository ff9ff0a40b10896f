import { create, toBinary } from '@bufbuild/protobuf';
import { StructSchema } from '@bufbuild/protobuf/wkt';
import { describe, expect, it } from 'vitest';
import { countBinaryFields, countJsonFields } from '../../../src/api/flow/message-cost.js';
import { CreateUserRequestSchema } from '../../../src/gen/cairn/v1/account_service_pb.js';
import { FindMissingRequestSchema } from '../../../src/gen/cairn/v1/blob_service_pb.js';

const hex = (text: string) => Buffer.from(text.replaceAll(' ', ''), 'hex');

describe('countBinaryFields', () => {
  const digests = Array.from({ length: 10 }, () => ({ sizeBytes: 1n, blake3: new Uint8Array(32) }));
  const list = toBinary(FindMissingRequestSchema, create(FindMissingRequestSchema, { digests }));
  const roles = toBinary(CreateUserRequestSchema, create(CreateUserRequestSchema, { roles: [1, 2, 3] }));

  it.each([
    { name: 'nested fields', schema: FindMissingRequestSchema, bytes: list, want: 30 },
    { name: 'unknown fields', schema: FindMissingRequestSchema, bytes: hex('7800 7800 7a02 7800'), want: 3 },
    { name: 'the values of a packed list', schema: CreateUserRequestSchema, bytes: roles, want: 4 },
    { name: 'the fields of a map entry', schema: StructSchema, bytes: hex('0a07 0a0161 1202 2001'), want: 4 },
    { name: 'a group by its length', schema: FindMissingRequestSchema, bytes: hex('7b 7800 7800 7c'), want: 3 },
  ])('counts $name, and stops above the limit', ({ schema, bytes, want }) => {
    expect(countBinaryFields(schema, bytes, want)).toBe(want);
    expect(countBinaryFields(schema, bytes, 1)).toBe(2);
  });

  it.each([
    { name: 'a message with the wire type of a number', schema: FindMissingRequestSchema, bytes: '0802 7800' },
    { name: 'a field that runs past its message', schema: FindMissingRequestSchema, bytes: '0a02 1202 7800' },
    { name: 'a message that runs past the end', schema: FindMissingRequestSchema, bytes: '0a05 0801' },
    { name: 'an unknown field of a map entry', schema: StructSchema, bytes: '0a04 7a02 7800' },
  ])('refuses $name', ({ schema, bytes }) => {
    expect(() => countBinaryFields(schema, hex(bytes), 100)).toThrow();
  });
});

describe('countJsonFields', () => {
  it.each([
    { text: '{"a": [1, 2], "b": {}}', want: 5 },
    { text: '"[,{"', want: 0 },
    { text: '["\\",,,"]', want: 1 },
    { text: '["\\\\",[]]', want: 3 },
  ])('counts $want in $text', ({ text, want }) => {
    expect(countJsonFields(Buffer.from(text), 100)).toBe(want);
  });
});
