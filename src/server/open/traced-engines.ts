// Tracing decorators for the metadata and the object store, which record a span for each request.

import { type Tracer, traced } from '../../base/tracer.js';
import type { ObjectStore } from '../../lib/object-store/object-store.js';
import type { KvStore } from '../../meta/kv.js';

export function tracedKv(kv: KvStore, tracer: Tracer | undefined): KvStore {
  if (tracer === undefined) return kv;
  return {
    get: traced(tracer, 'metadata get', (...question) => kv.get(...question)),
    range: traced(tracer, 'metadata range', (...question) => kv.range(...question)),
    count: traced(tracer, 'metadata count', (...question) => kv.count(...question)),
    txn: traced(tracer, 'metadata txn', (txn) => kv.txn(txn)),
    watch: (range, options) => kv.watch(range, options),
    compact: (revision) => kv.compact(revision),
    status: () => kv.status(),
    close: () => kv.close(),
  };
}

export function tracedObjects(objects: ObjectStore, tracer: Tracer | undefined): ObjectStore {
  if (tracer === undefined) return objects;
  return {
    get: traced(tracer, 'object get', (...question) => objects.get(...question)),
    put: traced(tracer, 'object put', (...object) => objects.put(...object)),
    putLarge: traced(tracer, 'object put', (...object) => objects.putLarge(...object)),
    delete: traced(tracer, 'object delete', (names) => objects.delete(names)),
    list: (prefix) => objects.list(prefix),
    deleteUnfinished: (...call) => objects.deleteUnfinished(...call),
    close: () => objects.close(),
  };
}
