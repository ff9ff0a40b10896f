// Reads and writes tree nodes for one request. A read first yields to the event loop, and checks for cancellation.

import { yieldTurn } from '../../base/async/interruptible.js';
import { TaskGroup } from '../../base/async/task-group.js';
import type { Digest } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { callLimits } from '../../base/limits/call.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { NodeSink } from '../../format/tree/build-tree.js';
import { type NodeSource, nodesOf } from '../../format/tree/node-source.js';

export function callNodes(store: BlobStore, signal: AbortSignal): NodeSource {
  const read = nodesOf(store);
  return async (hash) => {
    await yieldTurn(signal);
    return read(hash);
  };
}

/** Stores the nodes that `build` makes as collectable blobs, and resolves when all are durable. */
export async function storingNodes<T>(store: BlobStore, build: (sink: NodeSink) => Promise<T>): Promise<T> {
  const writes = new TaskGroup(callLimits.batchConcurrencyMax);
  const write = async (digest: Digest, bytes: Uint8Array) => {
    const [result] = await store.writeMany([{ digest, bytes }], { collectable: true, areVerified: true });
    if (result instanceof CairnError) throw result;
  };
  try {
    return await build((digest, bytes) => writes.start(() => write(digest, bytes)));
  } finally {
    await writes.drain();
  }
}
