// Validates requests against the limits of the key-value interface. Every engine calls these first, so that all engines
// accept the same calls. A transaction's size is that of the keys, range ends and values in its compares and both
// branches, plus `kvOperationBytes` per compare and operation.

import { CairnError } from '../base/errors.js';
import { metadataLimits } from '../base/limits/metadata.js';
import { compareKeys, isInRange } from './keys.js';
import type { Compare, KeyRange, Operation, PageOptions, RangeOptions, ReadOptions, Txn, WatchOptions } from './kv.js';

export function checkKey(key: Uint8Array): void {
  if (key.length === 0) throw new CairnError('invalid_argument', 'a key must not be empty');
  checkLength(key, metadataLimits.kvKeyBytesMax);
}

export function checkRange({ start, end }: KeyRange): void {
  if (end === undefined) {
    checkKey(start);
    return;
  }
  // A bound may be the key that follows the longest possible one.
  checkLength(start, metadataLimits.kvKeyBytesMax + 1);
  checkLength(end, metadataLimits.kvKeyBytesMax + 1);
  if (end.length > 0 && compareKeys(start, end) >= 0) {
    throw new CairnError('invalid_argument', 'the end of a range must be after its start');
  }
}

export function checkRead({ revision }: ReadOptions): void {
  if (revision !== undefined) checkRevision(revision);
}

function checkPage({ limit, after }: PageOptions): void {
  if (limit !== undefined && !(Number.isInteger(limit) && limit >= 1 && limit <= metadataLimits.kvPageCountMax)) {
    throw new CairnError(
      'invalid_argument',
      `the page limit must be from 1 to ${metadataLimits.kvPageCountMax}, not ${limit}`,
    );
  }
  if (after !== undefined) checkKey(after);
}

export function checkRangeRead(range: KeyRange, options: RangeOptions): void {
  checkRange(range);
  checkRead(options);
  checkPage(options);
}

export function checkWatch(range: KeyRange, { from }: WatchOptions): void {
  checkRange(range);
  checkRevision(from);
}

export function checkRevision(revision: number): void {
  if (!Number.isSafeInteger(revision) || revision < 1) {
    throw new CairnError('invalid_argument', `a revision must be a positive integer, not ${revision}`);
  }
}

export function checkTxn(txn: Txn): void {
  const { compares = [], success, failure = [] } = txn;
  for (const [what, list] of Object.entries({ compares, success, failure })) {
    if (list.length > metadataLimits.kvOperationsCountMax) {
      throw new CairnError(
        'too_large',
        `${what} has ${list.length} items; the limit is ${metadataLimits.kvOperationsCountMax}`,
      );
    }
  }
  compares.forEach(checkCompare);
  for (const branch of [success, failure]) {
    branch.forEach(checkOperation);
    checkWrites(branch);
  }
  const bytes = txnBytes(txn);
  if (bytes > metadataLimits.kvTxnBytesMax) {
    throw new CairnError(
      'too_large',
      `the transaction has ${bytes} bytes; the limit is ${metadataLimits.kvTxnBytesMax}`,
    );
  }
}

/** The bytes that the transaction counts against `kvTxnBytesMax`. */
export function txnBytes({ compares = [], success, failure = [] }: Txn): number {
  let bytes = (compares.length + success.length + failure.length) * metadataLimits.kvOperationBytes;
  for (const compare of compares) bytes += compare.key.length + (compare.target === 'value' ? compare.value.length : 8);
  for (const operation of [...success, ...failure]) {
    if (operation.kind === 'put') bytes += operation.key.length + operation.value.length;
    else bytes += operation.range.start.length + (operation.range.end?.length ?? 0);
    if (operation.kind === 'range') bytes += operation.after?.length ?? 0;
  }
  return bytes;
}

function checkCompare(compare: Compare): void {
  checkKey(compare.key);
  if (compare.target !== 'value' && !(Number.isSafeInteger(compare.value) && compare.value >= 0)) {
    throw new CairnError('invalid_argument', `invalid ${compare.target} in a compare: ${compare.value}`);
  }
}

function checkOperation(operation: Operation): void {
  if (operation.kind === 'put') checkKey(operation.key);
  else checkRange(operation.range);
  if (operation.kind === 'range') checkPage(operation);
}

/** Rejects overlapping writes. Sorted by start, each write must end before the next begins. */
function checkWrites(operations: readonly Operation[]): void {
  const writes: KeyRange[] = [];
  for (const operation of operations) {
    if (operation.kind === 'put') writes.push({ start: operation.key });
    else if (operation.kind === 'delete') writes.push(operation.range);
  }
  writes.sort((a, b) => compareKeys(a.start, b.start));
  for (let i = 1; i < writes.length; i++) {
    if (isInRange(writes[i]!.start, writes[i - 1]!)) {
      throw new CairnError('invalid_argument', 'a transaction must not write a key twice');
    }
  }
}

function checkLength(key: Uint8Array, bytesMax: number): void {
  if (key.length > bytesMax) {
    throw new CairnError('too_large', `a key has ${key.length} bytes; the limit is ${metadataLimits.kvKeyBytesMax}`);
  }
}
