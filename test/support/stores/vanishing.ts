// A blob that GC deletes between its opening and its read, which a cluster's handle of a remote replica reports as `not_found`.

import { vi } from 'vitest';
import { CairnError } from '../../../src/base/errors.js';
import type { BlobStore } from '../../../src/base/store/blob-store.js';

/** Changes the store, so that the reads of the handle that it opens as number `opensCount` from now on fail. */
export function vanishing<Store extends Pick<BlobStore, 'open'>>(store: Store, opensCount = 1): Store {
  const open = store.open.bind(store);
  let count = 0;
  vi.spyOn(store as Pick<BlobStore, 'open'>, 'open').mockImplementation(async (hash, options) => {
    const handle = await open(hash, options);
    if (handle === undefined || ++count !== opensCount) return handle;
    const read = () => Promise.reject(new CairnError('not_found', 'n2 has no replica of this blob'));
    return { digest: handle.digest, localPath: undefined, read, close: () => handle.close() };
  });
  return store;
}
