// Which blobs of a tree are not in the store, found by walking its nodes and asking for its files in slices, so that a large
// tree never holds the event loop.

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { BlobStore, StatOptions } from '../../base/blob-store.js';
import type { BlobHash, Digest } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { NodeSource } from '../../format/tree/node-source.js';
import { treeBlobs } from '../../format/tree/tree-blobs.js';
import { callNodes } from './tree-nodes.js';

export interface MissingTreeBlobsOptions extends StatOptions {
  readonly signal: AbortSignal;
}

/**
 * Yields missing nodes and files as they are found, damaged ones included; a digest may come more than once. A file also counts
 * as missing when the blob with its hash has another size. `not_found` when the root is missing, `invalid_argument` when the
 * tree breaks a rule, `canceled` when the signal has aborted.
 */
export async function* missingTreeBlobs(
  store: BlobStore,
  root: BlobHash,
  { signal, ...reliance }: MissingTreeBlobsOptions,
): AsyncGenerator<Digest, void, undefined> {
  const read = callNodes(store, signal);
  const nodes: NodeSource = async (hash) => {
    if (reliance.intent && (await store.stat([hash], reliance))[0] === undefined) return undefined;
    return read(hash).catch((error: unknown) => {
      if (errorCode(error) === 'corrupt') return undefined;
      throw error;
    });
  };
  for await (const { missingNodes, files } of treeBlobs(nodes, root)) {
    yield* missingNodes;
    for (let start = 0; start < files.length; start += limits.lookupSliceCountMax) {
      const slice = files.slice(start, start + limits.lookupSliceCountMax);
      const hashes = slice.map(({ hash }) => hash);
      const stats = await store.stat(hashes, reliance);
      yield* slice.filter(({ size }, index) => stats[index]?.size !== size);
      await nextTurn();
    }
  }
}
