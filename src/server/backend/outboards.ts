// The outboards of the server's store: beside its blobs, and removed together with them; or, if those are in an object store, beside
// its cache, and removed at the next start.

import type { BlobStore } from '../../base/blob-store.js';
import type { Random } from '../../base/random.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import { BucketStore } from '../../store/bucket/bucket-store.js';
import { LocalStore } from '../../store/cas/local-store.js';
import { Outboards } from '../../store/cas/outboards/outboards.js';
import type { ServerConfig } from '../config/config.js';
import { bucketDirectory } from '../open/data-directory.js';

export function openOutboards(store: BlobStore, { data }: Pick<ServerConfig, 'data'>, random: Random): Outboards {
  if (!(store instanceof LocalStore || store instanceof BucketStore)) return new Outboards(store);
  const directory = store instanceof BucketStore ? bucketDirectory(data) : data;
  const outboards = new Outboards(store, { fs: nodeFileSystem, directory, random });
  if (store instanceof LocalStore) {
    // A file that cannot be removed is swept at the next start.
    store.watch((change) => {
      if (change.kind === 'large-blob-removed') outboards.remove(change.hash).catch(() => {});
    });
  }
  outboards.sweep();
  return outboards;
}
