// Batches small blobs and chunks by replica. The blobs of all writers in one event loop turn go to a node in one call, since a
// call costs more than a small blob. Each writer waits only for its own replicas, so a stalled node delays only the
// writers that need it.

import { throwIfCanceled, unlessCanceled } from '../../../base/async/interruptible.js';
import { nextTurn } from '../../../base/clock.js';
import type { CairnError } from '../../../base/errors.js';
import { BatchedWrites } from '../../../base/store/batched-writes.js';
import type { NamedBlob, WriteManyOptions, WriteResult } from '../../../base/store/blob-store.js';
import type { NodeStores } from '../peers/node-stores.js';
import { isDeferred } from '../quorum/deferred-blobs.js';

type Options = Pick<WriteManyOptions, 'collectable' | 'isValue' | 'areVerified' | 'signal'>;

export class NodeWrites {
  /** By node id and kind of blob. */
  readonly #batches = new Map<string, BatchedWrites>();
  /** The functions that send the current batches. */
  #due: (() => void)[] = [];
  /** The number of writes in flight, by the memory of their blobs. */
  readonly #readers = new WeakMap<ArrayBufferLike, number>();

  constructor(
    private readonly self: string,
    private readonly nodes: Pick<NodeStores, 'call'>,
  ) {}

  async writeMany(
    nodeId: string,
    blobs: readonly NamedBlob[],
    options: Options,
  ): Promise<(WriteResult | CairnError)[]> {
    const { signal } = options;
    throwIfCanceled(signal);
    const write = () => this.#reading(blobs[0]!.bytes, this.#write(nodeId, blobs, options));
    // A local write cannot be abandoned, because it reads the caller's buffers until it ends. A remote node rejects
    // bytes that the caller has changed since.
    if (nodeId === this.self) return write();
    return this.nodes.call(nodeId, () => unlessCanceled(write(), signal), signal);
  }

  /** Whether a write may still read this memory. The blobs of one call must share their memory. */
  isReading({ buffer }: Uint8Array): boolean {
    return (this.#readers.get(buffer) ?? 0) > 0;
  }

  #reading<T>({ buffer }: Uint8Array, write: Promise<T>): Promise<T> {
    const count = (more: number) => this.#readers.set(buffer, (this.#readers.get(buffer) ?? 0) + more);
    count(1);
    return write.finally(() => count(-1));
  }

  async #write(nodeId: string, blobs: readonly NamedBlob[], options: Options): Promise<(WriteResult | CairnError)[]> {
    const results = await this.#batch(nodeId, options).writeMany(blobs, options.signal);
    const deferred = results.flatMap((result, at) => (isDeferred(result) ? [at] : []));
    if (deferred.length === 0) return results;
    const some = deferred.map((at) => blobs[at]!);
    const late = await this.nodes.call(nodeId, (store) => store.writeMany(some, options));
    for (const [i, at] of deferred.entries()) results[at] = late[i]!;
    return results;
  }

  #batch(nodeId: string, { collectable, isValue, areVerified }: Options): BatchedWrites {
    const name = `${collectable} ${isValue} ${areVerified} ${nodeId}`;
    let batch = this.#batches.get(name);
    if (batch === undefined) {
      batch = new BatchedWrites(
        (blobs, signal) =>
          this.nodes.call(nodeId, (store) => store.writeMany(blobs, { collectable, isValue, areVerified, signal })),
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
