// Walks the distinct nodes of a manifest, and thus all blobs of a file. A manifest may reference one node many times;
// the walk reads it once, so its cost depends on the stored nodes and not on the file's length.

import { yieldTurn } from '../../base/async/interruptible.js';
import { type BlobHash, hashKey } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { ManifestNode } from './manifest-node.js';
import { loadManifestNode } from './manifest-reader.js';

export interface FoundNode {
  readonly hash: BlobHash;
  /** Undefined if the node is missing or damaged. Its subtree is then unknown. */
  readonly node: ManifestNode | undefined;
}

export interface ManifestWalk {
  /** Replaces the walk's own visited set, so it must return true at most once per node. False skips the subtree. */
  readonly enters?: (node: BlobHash) => boolean;
  /** Ends the walk with `canceled`. */
  readonly signal?: AbortSignal | undefined;
}

/** Yields each node once, after a parent of it. Yields to the event loop between nodes. */
export async function* manifestNodes(
  store: Pick<BlobStore, 'open'>,
  root: BlobHash,
  { enters = firstVisits(), signal }: ManifestWalk = {},
): AsyncGenerator<FoundNode> {
  const ahead = [root];
  for (let hash = ahead.pop(); hash !== undefined; hash = ahead.pop()) {
    if (!enters(hash)) continue;
    if (hash !== root) await yieldTurn(signal);
    const node = await loadManifestNode(store, hash).catch((error: unknown) => {
      if (errorCode(error) === 'corrupt') return undefined;
      throw error;
    });
    yield { hash, node };
    if (node !== undefined && 'children' in node) ahead.push(...node.children.map((child) => child.node));
  }
}

function firstVisits(): (node: BlobHash) => boolean {
  const visited = new Set<string>();
  return (node) => visited.size < visited.add(hashKey(node)).size;
}
