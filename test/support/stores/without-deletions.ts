// The `Retention` of a store from which nothing is deleted.

import type { KvStore } from '../../../src/meta/kv.js';
import type { Retention } from '../../../src/store/gc/retaining-store.js';

export function withoutDeletions(kv: KvStore): Retention {
  return {
    deletedCount: 0,
    async commitRoot(look, store) {
      await look();
      return store(kv);
    },
    hold: () => () => {},
    release() {},
  };
}
