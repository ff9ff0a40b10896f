// Reads tree nodes for one request, yielding to the event loop and checking for cancellation before each read.

import { yieldTurn } from '../../base/async/interruptible.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { type NodeSource, nodesOf } from '../../format/tree/node-source.js';

export function callNodes(store: BlobStore, signal: AbortSignal): NodeSource {
  const read = nodesOf(store);
  return async (hash) => {
    await yieldTurn(signal);
    return read(hash);
  };
}
