// A decorator for the metadata, which refuses transactions while the server must not acknowledge any.

import type { KvStore } from './kv.js';

/** `refusal` returns the error for a transaction, or undefined to let it pass. */
export function refusingKv(kv: KvStore, refusal: () => Error | undefined): KvStore {
  return {
    get: (...request) => kv.get(...request),
    range: (...request) => kv.range(...request),
    count: (...request) => kv.count(...request),
    txn(txn) {
      const error = refusal();
      return error === undefined ? kv.txn(txn) : Promise.reject(error);
    },
    watch: (range, options) => kv.watch(range, options),
    compact: (revision) => kv.compact(revision),
    status: () => kv.status(),
    close: () => kv.close(),
  };
}
