// Reads nodes of stored trees for one call. No read begins after the call was canceled, and before each read other calls get
// a turn of the event loop, however fast the store answers.

import { yieldTurn } from '../../base/async/interruptible.js';
import type { BlobStore } from '../../base/blob-store.js';
import { type NodeSource, nodesOf } from '../../format/tree/node-source.js';

/** Fails with `canceled` when the signal has aborted. */
export function callNodes(store: BlobStore, signal: AbortSignal): NodeSource {
  const read = nodesOf(store);
  return async (hash) => {
    await yieldTurn(signal);
    return read(hash);
  };
}
