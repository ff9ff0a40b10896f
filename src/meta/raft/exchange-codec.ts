// Encodes and decodes an `ExchangeRequest` of peer_service.proto, with the Raft messages in it.

import { create, fromBinary, type MessageInitShape, toBinary } from '@bufbuild/protobuf';
import { CairnError } from '../../base/errors.js';
import { smallBytes } from '../../base/memory/small-bytes.js';
import { encodeEnvelope, type Fields } from '../../base/network/protobuf.js';
import { type Hail, HailSchema } from '../../gen/cairn/raft/v1/peer_service_pb.js';
import type { Message } from '../../lib/raft/message.js';
import { decodeGroup, encodeGroup, entryFields, entryOf } from './raft-messages.js';
import { WireMessage } from './wire.js';

/** An encoded command on its way to the leader, or its encoded outcome on the way back. */
export interface Forwarded {
  readonly type: 'proposal' | 'result';
  readonly id: number;
  readonly bytes: Uint8Array;
}

export interface Exchanged {
  readonly hail?: Hail | undefined;
  readonly messages: readonly Message[];
  readonly forwarded: readonly Forwarded[];
}

export function encodeHail(hail: MessageInitShape<typeof HailSchema>): Uint8Array {
  return encodeEnvelope([toBinary(HailSchema, create(HailSchema, hail))]);
}

export function encodeExchanged(items: readonly (Message | Forwarded)[]): Uint8Array {
  const [messages, proposals, results]: [Fields[], Fields[], Fields[]] = [[], [], []];
  for (const item of items) {
    if ('bytes' in item) (item.type === 'proposal' ? proposals : results).push([item.id, item.bytes]);
    else messages.push(messageFields(item));
  }
  return encodeEnvelope([undefined, { each: messages }, { each: proposals }, { each: results }], smallBytes);
}

/** Throws for a malformed request. Drops kinds of messages that this release does not know, which Raft tolerates. */
export function decodeExchanged(bytes: Uint8Array): Exchanged {
  const request = new WireMessage(bytes);
  const hail = request.optionalBytes(1);
  const forwarded = (field: number, type: Forwarded['type']) =>
    request.repeated(field, (item) => ({ type, id: item.number(1), bytes: item.bytes(2) }));
  return {
    hail: hail && fromBinary(HailSchema, hail, { readUnknownFields: false }),
    messages: request.repeated(2, messageOf).filter((message) => message !== undefined),
    forwarded: [...forwarded(3, 'proposal'), ...forwarded(4, 'result')],
  };
}

/** The cases of a message's body, in the order of their field numbers. */
const bodyTypes: readonly Message['type'][] = [
  'vote',
  'vote-response',
  'append',
  'append-response',
  'heartbeat',
  'heartbeat-response',
  'snapshot',
  'timeout-now',
  'read-index',
  'read-index-response',
];
const firstBodyField = 4;

function messageFields(message: Message): Fields {
  const bodies = bodyTypes.map((type) => (type === message.type ? bodyFields(message) : undefined));
  return [message.from, message.to, message.term, ...bodies];
}

function bodyFields(message: Message): Fields {
  switch (message.type) {
    case 'vote':
      return [message.pre, message.transfer, message.lastIndex, message.lastTerm, message.commit, message.commitTerm];
    case 'vote-response':
      return [message.pre, message.granted, message.commit, message.commitTerm];
    case 'append':
      return [message.prevIndex, message.prevTerm, { each: message.entries.map(entryFields) }, message.commit];
    case 'append-response':
      return [message.rejected, message.index, message.hintIndex, message.hintTerm];
    case 'heartbeat':
      return [message.commit, message.round];
    case 'heartbeat-response':
      return [message.round, message.versionMax];
    case 'snapshot':
      // The members are part of the snapshot itself.
      return [encodeGroup({ ...message.snapshot, members: [], groupId: '' })];
    case 'timeout-now':
      return [];
    case 'read-index':
      return [message.context];
    case 'read-index-response':
      return [message.context, message.index];
  }
}

function messageOf(wire: WireMessage): Message | undefined {
  for (let at = 0; at < bodyTypes.length; at++) {
    const body = wire.message(firstBodyField + at);
    if (body === undefined) continue;
    return Object.assign(bodyOf(bodyTypes[at]!, body), {
      from: wire.number(1),
      to: wire.number(2),
      term: wire.number(3),
    });
  }
  return undefined;
}

function bodyOf(type: Message['type'], body: WireMessage) {
  switch (type) {
    case 'vote':
      return {
        type,
        pre: body.flag(1),
        transfer: body.flag(2),
        lastIndex: body.number(3),
        lastTerm: body.number(4),
        commit: body.number(5),
        commitTerm: body.number(6),
      };
    case 'vote-response':
      return { type, pre: body.flag(1), granted: body.flag(2), commit: body.number(3), commitTerm: body.number(4) };
    case 'append':
      return {
        type,
        prevIndex: body.number(1),
        prevTerm: body.number(2),
        entries: body.repeated(3, entryOf),
        commit: body.number(4),
      };
    case 'append-response':
      return {
        type,
        rejected: body.flag(1),
        index: body.number(2),
        hintIndex: body.number(3),
        hintTerm: body.number(4),
      };
    case 'heartbeat':
      return { type, commit: body.number(1), round: body.number(2) };
    case 'heartbeat-response':
      return { type, round: body.number(1), versionMax: body.number(2) };
    case 'snapshot': {
      const group = body.optionalBytes(1);
      if (group === undefined)
        throw new CairnError('invalid_argument', 'a snapshot offer must include the group state');
      const { index, term, configuration, clusterVersion } = decodeGroup(group);
      return { type, snapshot: { index, term, configuration, clusterVersion } };
    }
    case 'timeout-now':
      return { type };
    case 'read-index':
      return { type, context: body.number(1) };
    case 'read-index-response':
      return { type, context: body.number(1), index: body.number(2) };
  }
}
