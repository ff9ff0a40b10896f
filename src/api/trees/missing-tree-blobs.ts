// Finds the missing blobs of a tree. Files are looked up in batches, so a large tree does not block the event loop.

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { BlobHash, Digest } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import { callLimits } from '../../base/limits/call.js';
import type { BlobStore, StatOptions } from '../../base/store/blob-store.js';
import type { NodeSource } from '../../format/tree/node-source.js';
import { treeBlobs } from '../../format/tree/tree-blobs.js';
import { callNodes } from './tree-nodes.js';

export interface MissingTreeBlobsOptions extends StatOptions {
  readonly signal: AbortSignal;
  /** Skips each subtree for which this returns false. */
  readonly enters?: ((node: BlobHash) => boolean) | undefined;
}

/**
 * Yields missing or damaged nodes and files, possibly more than once. A file whose blob has another size counts as
 * missing. Throws `not_found` if the root is missing, `invalid_argument` for an invalid tree, and `canceled` on abort.
 */
export async function* missingTreeBlobs(
  store: BlobStore,
  root: BlobHash,
  { signal, enters, ...reliance }: MissingTreeBlobsOptions,
): AsyncGenerator<Digest, void, undefined> {
  const read = callNodes(store, signal);
  const nodes: NodeSource = async (hash) => {
    if (reliance.intent && (await store.stat([hash], reliance))[0] === undefined) return undefined;
    return read(hash).catch((error: unknown) => {
      if (errorCode(error) === 'corrupt') return undefined;
      throw error;
    });
  };
  for await (const { missingNodes, files } of treeBlobs(nodes, root, enters)) {
    yield* missingNodes;
    for (let start = 0; start < files.length; start += callLimits.lookupSliceCountMax) {
      const slice = files.slice(start, start + callLimits.lookupSliceCountMax);
      const hashes = slice.map(({ hash }) => hash);
      const stats = await store.stat(hashes, reliance);
      yield* slice.filter(({ size }, index) => stats[index]?.size !== size);
      await nextTurn();
    }
  }
}
