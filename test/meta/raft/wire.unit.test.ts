// The hand-written codecs against the generated code, with which older releases read and write the same bytes.

import { type DescMessage, fromBinary, toBinary, toJson } from '@bufbuild/protobuf';
import { expect, it } from 'vitest';
import { CairnError } from '../../../src/base/errors.js';
import { envelopeHeadBytes } from '../../../src/base/network/envelope.js';
import { ExchangeRequestSchema } from '../../../src/gen/cairn/raft/v1/peer_service_pb.js';
import { CommandResultSchema, CommandSchema } from '../../../src/gen/cairn/raft/v1/raft_pb.js';
import type { Message } from '../../../src/lib/raft/message.js';
import { initialGroup } from '../../../src/lib/raft/recovery.js';
import type { KvCommand, KvOutcome } from '../../../src/meta/apply-entries.js';
import { decodeCommand, decodeOutcome, encodeCommand, encodeOutcome } from '../../../src/meta/raft/command-codec.js';
import { decodeExchanged, encodeExchanged } from '../../../src/meta/raft/exchange-codec.js';
import { WireMessage } from '../../../src/meta/raft/wire.js';

const rewritten = (schema: DescMessage, bytes: Uint8Array) =>
  toBinary(schema, fromBinary(schema, bytes, { readUnknownFields: false }));
const [none, a, b] = [Uint8Array.of(), Uint8Array.of(1), Uint8Array.of(2)];

it.each([
  { type: 'vote', pre: true, transfer: false, lastIndex: 1, lastTerm: 2, commit: 3, commitTerm: 4 },
  { type: 'vote-response', pre: false, granted: true, commit: 1, commitTerm: 2 },
  {
    type: 'append',
    prevIndex: 1,
    prevTerm: 2,
    commit: 3,
    entries: [{ index: 4, term: 5, kind: 'config', version: 6, data: new Uint8Array(200) }],
  },
  { type: 'append-response', rejected: true, index: 0, hintIndex: 127, hintTerm: 128 },
  { type: 'heartbeat', commit: 1, round: 2 },
  { type: 'heartbeat-response', round: 1, versionMax: 2 },
  { type: 'snapshot', snapshot: initialGroup([1, 2], 1) },
  { type: 'timeout-now' },
  { type: 'read-index', context: 2 ** 51 },
  { type: 'read-index-response', context: 1, index: 2 },
] as const)('agrees with the schema on $type', (body) => {
  const message: Message = { ...body, from: Number.MAX_SAFE_INTEGER, to: 2 ** 32, term: 7 };
  const bytes = encodeExchanged([message]).subarray(envelopeHeadBytes);
  const [generated] = fromBinary(ExchangeRequestSchema, bytes).messages;
  expect(generated!.body.case!.toLowerCase()).toBe(body.type.replaceAll('-', ''));
  const fields: Record<string, unknown> = { ...generated, ...generated!.body.value };
  for (const [name, value] of Object.entries(message)) {
    if (typeof value === 'number' || typeof value === 'boolean') expect(`${fields[name]}`, name).toBe(`${value}`);
  }
  expect(decodeExchanged(rewritten(ExchangeRequestSchema, bytes)).messages).toEqual([message]);
});

it.each<[KvCommand, object]>([
  [{ kind: 'compact', revision: 5 }, { compact: '5' }],
  [
    {
      kind: 'txn',
      txn: {
        compares: [
          { key: a, target: 'value', is: '<', value: b },
          { key: b, target: 'revision', is: '=', value: 9 },
        ],
        success: [
          { kind: 'put', key: a, value: none },
          { kind: 'delete', range: { start: b, end: none } },
        ],
        failure: [{ kind: 'range', range: { start: a }, limit: 3, after: b, keysOnly: true }],
      },
    },
    {
      transaction: {
        compares: [
          { key: 'AQ==', target: 'TARGET_VALUE', is: 'COMPARISON_LESS', value: 'Ag==' },
          { key: 'Ag==', target: 'TARGET_REVISION', is: 'COMPARISON_EQUAL', number: '9' },
        ],
        success: [{ put: { key: 'AQ==' } }, { delete: { start: 'Ag==', end: '' } }],
        failure: [{ range: { range: { start: 'AQ==' }, limit: 3, after: 'Ag==', keysOnly: true } }],
      },
    },
  ],
])('agrees with the schema on command %#', (command, json) => {
  const bytes = encodeCommand(command);
  expect(toJson(CommandSchema, fromBinary(CommandSchema, bytes))).toEqual(json);
  expect(decodeCommand(rewritten(CommandSchema, bytes))).toEqual(command);
});

it.each<[KvOutcome, object]>([
  [undefined, { empty: true }],
  [new CairnError('too_large', 'é'), { failure: { code: 'too_large', message: 'é' } }],
  [
    {
      succeeded: false,
      revision: 4,
      results: [
        { kind: 'put' },
        { kind: 'delete', deleted: 0 },
        { kind: 'range', more: true, items: [{ key: a, value: b, createRevision: 1, revision: 2, version: 3 }] },
      ],
    },
    {
      done: {
        revision: '4',
        results: [
          { put: true },
          { deleted: 0 },
          {
            page: {
              more: true,
              items: [{ key: 'AQ==', value: 'Ag==', createRevision: '1', revision: '2', version: '3' }],
            },
          },
        ],
      },
    },
  ],
])('agrees with the schema on outcome %#', (outcome, json) => {
  const bytes = encodeOutcome(outcome);
  expect(toJson(CommandResultSchema, fromBinary(CommandResultSchema, bytes))).toEqual(json);
  expect(decodeOutcome(rewritten(CommandResultSchema, bytes))).toEqual(outcome);
});

it('skips the fields of a newer release', () => {
  const unknown = '110102030405060708 1d01020304 a00605 2201ff';
  expect(new WireMessage(Buffer.from(`${unknown} 0807`.replaceAll(' ', ''), 'hex')).number(1)).toBe(7);
});

it.each(['08', '0880', '0a0200', '0b', '0d00', '08ffffffffffffffff7f'])('rejects %s', (hex) => {
  expect(() => new WireMessage(Buffer.from(hex, 'hex')).number(1)).toThrow(CairnError);
});
