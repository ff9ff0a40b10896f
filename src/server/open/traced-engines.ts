// Tracing decorators for the metadata and the object store, which record a span for each request.

import { type Tracer, traced } from '../../base/tracer.js';
import type { ObjectStore } from '../../lib/object-store/object-store.js';
import type { KvStore } from '../../meta/kv.js';
import type { WorkerBucketStoreDeps } from '../../store/bucket/workers/worker-bucket-store.js';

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

export function tracedObjects(objects: ObjectStore, tracer: Tracer | undefined): ObjectStore {
  if (tracer === undefined) return objects;
  return {
    get: traced(tracer, 'object get', (...args) => objects.get(...args)),
    put: traced(tracer, 'object put', (...object) => objects.put(...object)),
    putLarge: traced(tracer, 'object put', (...object) => objects.putLarge(...object)),
    delete: traced(tracer, 'object delete', (names) => objects.delete(names)),
    list: (prefix) => objects.list(prefix),
    deleteUnfinished: (...call) => objects.deleteUnfinished(...call),
    close: () => objects.close(),
  };
}

/** A trace does not cross the thread channel, so a worker records how long it waits for the main thread. */
export function tracedBucketCalls(deps: WorkerBucketStoreDeps, tracer: Tracer | undefined): WorkerBucketStoreDeps {
  if (tracer === undefined) return deps;
  const { bucket, mainThread } = deps;
  return {
    ...deps,
    bucket: {
      ...bucket,
      stat: traced(tracer, 'bucket lookup', bucket.stat),
      open: traced(tracer, 'bucket read', bucket.open),
      lend: traced(tracer, 'bucket read', bucket.lend),
      readKeyRecords: traced(tracer, 'bucket read', bucket.readKeyRecords),
    },
    mainThread: {
      ...mainThread,
      commitMany: traced(tracer, 'bucket commit', mainThread.commitMany),
      commitLarge: traced(tracer, 'bucket commit', mainThread.commitLarge),
    },
  };
}
