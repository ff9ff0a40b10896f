// Converts entries, members and groups to and from Protocol Buffers, for the wire and the log. A number that is not a
// safe integer throws `invalid_argument`.

import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { CairnError } from '../../base/errors.js';
import type { Fields } from '../../base/network/protobuf.js';
import { EntryKind as EntryKindNumber, GroupSchema, type Group as WireGroup } from '../../gen/cairn/raft/v1/raft_pb.js';
import type { Entry, EntryKind } from '../../lib/raft/entry.js';
import type { Group, Member } from './group.js';
import type { WireMessage } from './wire.js';

const kindNumbers: Readonly<Record<EntryKind, EntryKindNumber>> = {
  noop: EntryKindNumber.NOOP,
  command: EntryKindNumber.COMMAND,
  config: EntryKindNumber.CONFIG,
  version: EntryKindNumber.VERSION,
};
const kindNames = new Map(Object.entries(kindNumbers).map(([name, number]) => [number, name as EntryKind]));

export function safeNumber(value: bigint): number {
  const number = Number(value);
  if (!Number.isSafeInteger(number)) throw new CairnError('invalid_argument', `invalid index, term or id: ${value}`);
  return number;
}

export function entryFields({ index, term, kind, version, data }: Entry): Fields {
  return [index, term, kindNumbers[kind], version, data];
}

export function entryOf(entry: WireMessage): Entry {
  const kind = kindNames.get(entry.number(3));
  if (kind === undefined) throw new CairnError('invalid_argument', `unknown entry kind ${entry.number(3)}`);
  return { index: entry.number(1), term: entry.number(2), kind, version: entry.number(4), data: entry.bytes(5) };
}

export function memberMessage({ id, name, address }: Member) {
  return { id: BigInt(id), name, address };
}

export function memberOf({ id, name, address }: { id: bigint; name: string; address: string }): Member {
  return { id: safeNumber(id), name, address };
}

export function groupMessage(group: Group): WireGroup {
  const { voters, outgoing, learners, learnersNext } = group.configuration;
  return create(GroupSchema, {
    index: BigInt(group.index),
    term: BigInt(group.term),
    configuration: {
      voters: voters.map(BigInt),
      outgoing: outgoing.map(BigInt),
      learners: learners.map(BigInt),
      learnersNext: learnersNext.map(BigInt),
    },
    clusterVersion: group.clusterVersion,
    members: group.members.map(memberMessage),
    groupId: group.groupId,
  });
}

export function groupOf(message: WireGroup): Group {
  const { voters = [], outgoing = [], learners = [], learnersNext = [] } = message.configuration ?? {};
  return {
    index: safeNumber(message.index),
    term: safeNumber(message.term),
    configuration: {
      voters: voters.map(safeNumber),
      outgoing: outgoing.map(safeNumber),
      learners: learners.map(safeNumber),
      learnersNext: learnersNext.map(safeNumber),
    },
    clusterVersion: message.clusterVersion,
    members: message.members.map(memberOf),
    groupId: message.groupId,
  };
}

export function encodeGroup(group: Group): Uint8Array {
  return toBinary(GroupSchema, groupMessage(group));
}

/** Throws `corrupt` if the bytes are not a group. */
export function decodeGroup(bytes: Uint8Array): Group {
  try {
    return groupOf(fromBinary(GroupSchema, bytes));
  } catch (cause) {
    throw new CairnError('corrupt', 'the stored Raft group state is invalid', { cause });
  }
}
