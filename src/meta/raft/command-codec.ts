// The Protocol Buffers encoding of metadata commands and their outcomes, for the Raft log and for forwarding.

import { CairnError, errorCodes } from '../../base/errors.js';
import { encodeFields, type Fields } from '../../base/network/protobuf.js';
import {
  Compare_Comparison as ComparisonNumber,
  Compare_Target as TargetNumber,
} from '../../gen/cairn/raft/v1/raft_pb.js';
import type { KvCommand, KvOutcome } from '../apply-entries.js';
import type { Compare, Comparison, KeyRange, KeyValue, Operation, OperationResult } from '../kv.js';
import { WireMessage } from './wire.js';

const comparisonNumbers: Readonly<Record<Comparison, ComparisonNumber>> = {
  '=': ComparisonNumber.EQUAL,
  '!=': ComparisonNumber.NOT_EQUAL,
  '<': ComparisonNumber.LESS,
  '>': ComparisonNumber.GREATER,
};
const targetNumbers: Readonly<Record<Compare['target'], TargetNumber>> = {
  value: TargetNumber.VALUE,
  version: TargetNumber.VERSION,
  revision: TargetNumber.REVISION,
  createRevision: TargetNumber.CREATE_REVISION,
};
const comparisonNames = namesOf(comparisonNumbers);
const targetNames = namesOf(targetNumbers);

function namesOf<Name extends string>(numbers: Readonly<Record<Name, number>>): ReadonlyMap<number, Name> {
  return new Map(Object.entries<number>(numbers).map(([name, number]) => [number, name as Name]));
}

export function encodeCommand(command: KvCommand): Uint8Array {
  if (command.kind === 'compact') return encodeFields([undefined, command.revision]);
  const { compares = [], success, failure = [] } = command.txn;
  return encodeFields([
    [
      { each: compares.map(compareFields) },
      { each: success.map(operationFields) },
      { each: failure.map(operationFields) },
    ],
  ]);
}

/** Throws `corrupt` if the bytes are not a command. */
export function decodeCommand(bytes: Uint8Array): KvCommand {
  try {
    const command = new WireMessage(bytes);
    const txn = command.message(1);
    if (txn === undefined) return { kind: 'compact', revision: known(command.optionalNumber(2)) };
    const compares = txn.repeated(1, compareOf);
    return {
      kind: 'txn',
      txn: { compares, success: txn.repeated(2, operationOf), failure: txn.repeated(3, operationOf) },
    };
  } catch (cause) {
    throw new CairnError('corrupt', 'invalid metadata command', { cause });
  }
}

function compareFields({ key, target, is, value }: Compare): Fields {
  const [bytes, number] = target === 'value' ? [value, undefined] : [undefined, value];
  return [key, targetNumbers[target], comparisonNumbers[is], bytes, number];
}

function compareOf(compare: WireMessage): Compare {
  const key = compare.bytes(1);
  const target = known(targetNames.get(compare.number(2)));
  const is = known(comparisonNames.get(compare.number(3)));
  return target === 'value'
    ? { key, target, is, value: compare.bytes(4) }
    : { key, target, is, value: compare.number(5) };
}

function rangeOf(range: WireMessage): KeyRange {
  const [start, end] = [range.bytes(1), range.optionalBytes(2)];
  return end === undefined ? { start } : { start, end };
}

function operationFields(operation: Operation): Fields {
  if (operation.kind === 'put') return [[operation.key, operation.value]];
  const range = [operation.range.start, operation.range.end];
  if (operation.kind === 'delete') return [undefined, range];
  return [undefined, undefined, [range, operation.limit, operation.after, operation.keysOnly]];
}

function operationOf(operation: WireMessage): Operation {
  const put = operation.message(1);
  if (put !== undefined) return { kind: 'put', key: put.bytes(1), value: put.bytes(2) };
  const deleted = operation.message(2);
  if (deleted !== undefined) return { kind: 'delete', range: rangeOf(deleted) };
  const read = known(operation.message(3));
  const range = rangeOf(known(read.message(1)));
  return {
    kind: 'range',
    range,
    limit: read.number(2) || undefined,
    after: read.optionalBytes(3),
    keysOnly: read.flag(4),
  };
}

/** Returns a `CommandResult`. */
export function encodeOutcome(outcome: KvOutcome): Uint8Array {
  if (outcome === undefined) return encodeFields([undefined, undefined, true]);
  if (outcome instanceof CairnError) return encodeFields([[Buffer.from(outcome.code), Buffer.from(outcome.message)]]);
  return encodeFields([undefined, [outcome.succeeded, outcome.revision, { each: outcome.results.map(resultFields) }]]);
}

export function decodeOutcome(bytes: Uint8Array): KvOutcome {
  const outcome = new WireMessage(bytes);
  const done = outcome.message(2);
  if (done !== undefined)
    return { succeeded: done.flag(1), revision: done.number(2), results: done.repeated(3, resultOf) };
  if (outcome.flag(3)) return undefined;
  const failure = outcome.message(1);
  if (failure === undefined) throw new CairnError('internal', "the peer's response has no outcome");
  const textOf = (field: number) => Buffer.from(failure.bytes(field)).toString();
  return new CairnError(errorCodes.find((code) => code === textOf(1)) ?? 'internal', textOf(2));
}

function resultFields(result: OperationResult): Fields {
  if (result.kind === 'put') return [true];
  if (result.kind === 'delete') return [undefined, result.deleted];
  const each = result.items.map((item) => [item.key, item.value, item.createRevision, item.revision, item.version]);
  return [undefined, undefined, [{ each }, result.more]];
}

function resultOf(result: WireMessage): OperationResult {
  if (result.flag(1)) return { kind: 'put' };
  const page = result.message(3);
  if (page !== undefined) return { kind: 'range', items: page.repeated(1, keyValueOf), more: page.flag(2) };
  return { kind: 'delete', deleted: known(result.optionalNumber(2)) };
}

function keyValueOf(item: WireMessage): KeyValue {
  return {
    key: item.bytes(1),
    value: item.bytes(2),
    createRevision: item.number(3),
    revision: item.number(4),
    version: item.number(5),
  };
}

function known<T>(value: T | undefined): T {
  if (value === undefined) throw new CairnError('invalid_argument', 'a required field is missing');
  return value;
}
