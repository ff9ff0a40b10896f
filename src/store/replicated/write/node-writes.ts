// Batches small writes by replica. The blobs of all writers in one event loop turn go to a node in one call, since a
// call costs more than a small blob. Each writer waits only for its own replicas, so a stalled node delays only the
// writers that need it.

import { throwIfCanceled, unlessCanceled } from '../../../base/async/interruptible.js';
import { nextTurn } from '../../../base/clock.js';
import type { CairnError } from '../../../base/errors.js';
import { BatchedWrites } from '../../../base/store/batched-writes.js';
import type { Collectable, NamedBlob, WriteManyOptions, WriteResult } from '../../../base/store/blob-store.js';
import type { NodeStores } from '../peers/node-stores.js';
import { isDeferred } from '../quorum/deferred-blobs.js';

export class NodeWrites {
  /** By node id and kind of blob. */
  readonly #batches = new Map<string, BatchedWrites>();
  /** The functions that send the current batches. */
  #due: (() => void)[] = [];

  constructor(
    private readonly self: string,
    private readonly nodes: Pick<NodeStores, 'call'>,
  ) {}

  async writeMany(
    nodeId: string,
    blobs: readonly NamedBlob[],
    { collectable, isValue, signal }: Pick<WriteManyOptions, 'collectable' | 'isValue' | 'signal'>,
  ): Promise<(WriteResult | CairnError)[]> {
    throwIfCanceled(signal);
    const write = () => this.#write(nodeId, blobs, { collectable, isValue, signal });
    // A local write cannot be abandoned, because it reads the caller's buffers until it ends. A remote node rejects
    // bytes that the caller has changed since.
    if (nodeId === this.self) return write();
    return this.nodes.call(nodeId, () => unlessCanceled(write(), signal), signal);
  }

  async #write(
    nodeId: string,
    blobs: readonly NamedBlob[],
    { collectable, isValue, signal }: Pick<WriteManyOptions, 'collectable' | 'isValue' | 'signal'>,
  ): Promise<(WriteResult | CairnError)[]> {
    const results = await this.#batch(nodeId, collectable, isValue).writeMany(blobs, signal);
    const deferred = results.flatMap((result, at) => (isDeferred(result) ? [at] : []));
    if (deferred.length === 0) return results;
    const some = deferred.map((at) => blobs[at]!);
    const late = await this.nodes.call(nodeId, (store) => store.writeMany(some, { collectable, isValue, signal }));
    for (const [i, at] of deferred.entries()) results[at] = late[i]!;
    return results;
  }

  #batch(nodeId: string, collectable: Collectable | undefined, isValue: true | undefined): BatchedWrites {
    const name = `${collectable} ${isValue} ${nodeId}`;
    let batch = this.#batches.get(name);
    if (batch === undefined) {
      batch = new BatchedWrites(
        (blobs, signal) => this.nodes.call(nodeId, (store) => store.writeMany(blobs, { collectable, isValue, signal })),
        (send) => this.#sendLater(send),
      );
      this.#batches.set(name, batch);
    }
    return batch;
  }

  /** Sends all nodes' batches together, so that a delete of the same blob is ordered the same way on every replica. */
  #sendLater(send: () => void): void {
    this.#due.push(send);
    if (this.#due.length > 1) return;
    nextTurn(() => {
      const due = this.#due;
      this.#due = [];
      for (const each of due) each();
    });
  }
}
