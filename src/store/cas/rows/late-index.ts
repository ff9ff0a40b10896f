// Lets a store open on a full disk without its index. Deleting the old index leaves its space to the metadata. The
// first batch that `mayOpen` allows creates a new one. Until then the index is empty, and the rows come from replaying
// the log.

import { CairnError } from '../../../base/errors.js';
import type { IndexDb, IndexHome } from './index-db.js';
import { SegmentUsage } from './segment-usage.js';

/** `mayOpen` returns whether the index may use disk space again. */
export function lateIndexHome(home: IndexHome, mayOpen: () => Promise<boolean>): IndexHome {
  return {
    async open(makeSpace) {
      await home.destroy();
      return lateIndex(async () => {
        if (!(await mayOpen()))
          throw new CairnError('no_space', 'the index cannot be created until disk space is freed');
        return home.open(makeSpace);
      });
    },
    destroy: () => home.destroy(),
  };
}

function lateIndex(open: () => Promise<IndexDb>): IndexDb {
  let index: IndexDb | undefined;
  return {
    position: async () => index?.position(),
    async apply(changes, position) {
      index ??= await open();
      await index.apply(changes, position);
    },
    usage: async () => index?.usage() ?? new SegmentUsage(),
    rows: async (hashes) => index?.rows(hashes) ?? hashes.map(() => undefined),
    rowNow: (hash) => index?.rowNow(hash),
    async *entries() {
      if (index !== undefined) yield* index.entries();
    },
    list: async (after, limit) => index?.list(after, limit) ?? [],
    close: async () => index?.close(),
  };
}
