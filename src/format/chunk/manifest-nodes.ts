// Lists the distinct nodes of a manifest, and so all blobs that a file is made of. A manifest may name one node many times; the walk
// reads it once, so its cost follows the stored nodes and not the length of the file.

import { yieldTurn } from '../../base/async/interruptible.js';
import type { BlobStore } from '../../base/blob-store.js';
import { type BlobHash, hashKey } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import type { ManifestNode } from './manifest-node.js';
import { loadManifestNode } from './manifest-reader.js';

export interface FoundNode {
  readonly hash: BlobHash;
  /** Undefined when the node is missing or damaged; what lies below it is then unknown. */
  readonly node: ManifestNode | undefined;
}

export interface ManifestWalk {
  /** Replaces the walk's own record of visited nodes: must return true at most once for a node. False skips all below it. */
  readonly enters?: (node: BlobHash) => boolean;
  /** Ends the walk with `canceled`. */
  readonly signal?: AbortSignal | undefined;
}

/** Yields each node once, after a node that names it. Yields to the event loop between nodes. */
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
    if (node !== undefined && 'parts' in node) ahead.push(...node.parts.map((part) => part.node));
  }
}

function firstVisits(): (node: BlobHash) => boolean {
  const visited = new Set<string>();
  return (node) => visited.size < visited.add(hashKey(node)).size;
}
