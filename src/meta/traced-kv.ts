// A decorator for the metadata, which records a span for each request.

import { type Tracer, traced } from '../base/monitoring/tracer.js';
import type { KvStore } from './kv.js';

export function tracedKv(kv: KvStore, tracer: Tracer | undefined): KvStore {
  if (tracer === undefined) return kv;
  return {
    get: traced(tracer, 'metadata get', (...args) => kv.get(...args)),
    range: traced(tracer, 'metadata range', (...args) => kv.range(...args)),
    count: traced(tracer, 'metadata count', (...args) => kv.count(...args)),
    txn: traced(tracer, 'metadata txn', (txn) => kv.txn(txn)),
    watch: (range, options) => kv.watch(range, options),
    compact: (revision) => kv.compact(revision),
    status: () => kv.status(),
    close: () => kv.close(),
  };
}
