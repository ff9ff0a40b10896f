// Checks a new version of a named tree against what the latest one excludes, for every client. It must run under the
// commit's condition on that version.

import type { BlobStore } from '../../base/store/blob-store.js';
import {
  type BlobSource,
  isDamage,
  type LatestVersion,
  type NextVersion,
  refuseExcludedEntries,
} from '../../format/tree/excluded-entries.js';
import { callNodes } from './tree-nodes.js';

/** Throws as `refuseExcludedEntries` does. A new name has excluded nothing. */
export async function refuseExcluded(
  store: BlobStore,
  latest: LatestVersion | undefined,
  next: NextVersion,
  signal: AbortSignal,
): Promise<void> {
  if (latest === undefined) return;
  await refuseExcludedEntries(callNodes(store, signal), blobsOf(store), latest, next, signal).catch(
    (error: unknown) => {
      // A new version must be able to replace a damaged one. The check of its own blobs follows.
      if (!isDamage(error)) throw error;
    },
  );
}

/** Reads no more than the size that the tree states. */
export function blobsOf(store: BlobStore): BlobSource {
  return async ({ hash, size }) => {
    const handle = await store.open(hash);
    try {
      return handle?.digest.size === size ? await handle.read({ start: 0, end: size }) : undefined;
    } finally {
      await handle?.close();
    }
  };
}
