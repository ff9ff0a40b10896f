// Reports each response of an object store as progress, so that a long scan of a bucket does not look stalled.

import type { ObjectStore } from '../../../lib/object-store/object-store.js';

type ScannedObjects = Pick<ObjectStore, 'get' | 'list' | 'delete' | 'deleteUnfinished'>;

export function withProgress(objects: ScannedObjects, onProgress: () => void): ScannedObjects {
  return {
    get: (...args) => objects.get(...args).finally(onProgress),
    delete: (...args) => objects.delete(...args).finally(onProgress),
    deleteUnfinished: (...args) => objects.deleteUnfinished(...args).finally(onProgress),
    async *list(...args) {
      for await (const object of objects.list(...args)) {
        onProgress();
        yield object;
      }
    },
  };
}
