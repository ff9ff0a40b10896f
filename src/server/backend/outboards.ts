// Opens the outboards of a backend, which are files on this machine's disk.

import type { BlobStore } from '../../base/blob-store.js';
import type { Random } from '../../base/random.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import type { LocalStore } from '../../store/cas/local-store.js';
import { Outboards } from '../../store/cas/outboards/outboards.js';

/** The outboard of a local blob is removed together with the blob. */
export function localOutboards(store: LocalStore, directory: string, random: Random): Outboards {
  const outboards = sweptOutboards(store, directory, random);
  store.watch((change) => {
    // If the removal fails, the next start removes the file.
    if (change.kind === 'large-blob-removed') outboards.remove(change.hash).catch(() => {});
  });
  return outboards;
}

/** Removes, in the background, the outboards of blobs that no longer exist. */
export function sweptOutboards(store: BlobStore, directory: string, random: Random): Outboards {
  const outboards = new Outboards(store, { fs: nodeFileSystem, directory, random });
  outboards.sweep();
  return outboards;
}
