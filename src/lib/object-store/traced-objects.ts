// A decorator for an object store, which records a span for each request.

import { type Tracer, traced } from '../../base/monitoring/tracer.js';
import type { ObjectStore } from './object-store.js';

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
