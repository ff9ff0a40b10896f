// A decorator for the metadata, which reports the transactions that may have changed certain keys. Unlike a watch, it
// reports before the transaction's caller continues, and it misses the transactions of other servers.

import { compareKeys, isInSpan, type KeySpan, prefixRange, spanOf } from './keys.js';
import type { KeyRange, KvStore, Operation } from './kv.js';

/** Calls `onChange` for each write below one of the prefixes when its transaction has ended, even with an error. */
export function reportingKv(
  kv: KvStore,
  prefixes: readonly Uint8Array[],
  onChange: (written: KeyRange) => void,
): KvStore {
  const spans = prefixes.map((prefix) => spanOf(prefixRange(prefix)));
  const isReported = (operation: Operation) => spans.some((span) => writesIn(operation, span));
  return {
    get: (...request) => kv.get(...request),
    range: (...request) => kv.range(...request),
    count: (...request) => kv.count(...request),
    txn(txn) {
      const reported = txn.success.concat(txn.failure ?? []).filter(isReported);
      if (reported.length === 0) return kv.txn(txn);
      return kv.txn(txn).finally(() => {
        for (const operation of reported)
          onChange(operation.kind === 'put' ? { start: operation.key } : operation.range);
      });
    },
    watch: (range, options) => kv.watch(range, options),
    compact: (revision) => kv.compact(revision),
    status: () => kv.status(),
    close: () => kv.close(),
  };
}

function writesIn(operation: Operation, span: KeySpan): boolean {
  if (operation.kind !== 'delete') return operation.kind === 'put' && isInSpan(operation.key, span);
  const deleted = spanOf(operation.range);
  return startsBeforeEnd(deleted, span) && startsBeforeEnd(span, deleted);
}

function startsBeforeEnd({ start }: KeySpan, { end }: KeySpan): boolean {
  return end === undefined || compareKeys(start, end) < 0;
}
