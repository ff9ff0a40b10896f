// Takes small blobs to the nodes that keep them. What comes in one turn of the event loop goes to a node together, whoever writes it,
// since a call costs more than a small blob. Each writer waits for its own nodes alone: one that hangs holds up only those who need it.

import { refuseWhenCanceled, unlessCanceled } from '../../../base/async/interruptible.js';
import { BatchedWrites } from '../../../base/batched-writes.js';
import type { NamedBlob, WriteManyOptions, WriteResult } from '../../../base/blob-store.js';
import { nextTurn } from '../../../base/clock.js';
import type { CairnError } from '../../../base/errors.js';
import type { NodeStores } from '../peers/node-stores.js';
import { isPutOff } from '../quorum/deferred-blobs.js';

export class NodeWrites {
  readonly #self: string;
  readonly #nodes: Pick<NodeStores, 'ask'>;
  /** By the names of the nodes, for parts and for what is kept for its own sake. */
  readonly #parts = new Map<string, BatchedWrites>();
  readonly #others = new Map<string, BatchedWrites>();
  /** Sends what has been gathered. */
  #due: (() => void)[] = [];

  constructor(self: string, nodes: Pick<NodeStores, 'ask'>) {
    this.#self = self;
    this.#nodes = nodes;
  }

  /** As the node's own `writeMany`. */
  async writeMany(
    nodeId: string,
    blobs: readonly NamedBlob[],
    { collectable, signal }: Pick<WriteManyOptions, 'collectable' | 'signal'>,
  ): Promise<(WriteResult | CairnError)[]> {
    refuseWhenCanceled(signal);
    const write = () => this.#write(nodeId, blobs, { collectable, signal });
    // This node's own store reads the bytes until it is done. Others refuse what their senders have changed since.
    if (nodeId === this.#self) return write();
    return this.#nodes.ask(nodeId, () => unlessCanceled(write(), signal), signal);
  }

  async #write(
    nodeId: string,
    blobs: readonly NamedBlob[],
    { collectable, signal }: Pick<WriteManyOptions, 'collectable' | 'signal'>,
  ): Promise<(WriteResult | CairnError)[]> {
    const answers = await this.#gathered(nodeId, collectable).writeMany(blobs, signal);
    const putOff = answers.flatMap((answer, at) => (isPutOff(answer) ? [at] : []));
    if (putOff.length === 0) return answers;
    const some = putOff.map((at) => blobs[at]!);
    const late = await this.#nodes.ask(nodeId, (store) => store.writeMany(some, { collectable, signal }));
    for (const [i, at] of putOff.entries()) answers[at] = late[i]!;
    return answers;
  }

  #gathered(nodeId: string, collectable: true | undefined): BatchedWrites {
    const byNode = collectable ? this.#parts : this.#others;
    let gathered = byNode.get(nodeId);
    if (gathered === undefined) {
      gathered = new BatchedWrites(
        (blobs, signal) => this.#nodes.ask(nodeId, (store) => store.writeMany(blobs, { collectable, signal })),
        (send) => this.#sendLater(send),
      );
      byNode.set(nodeId, gathered);
    }
    return gathered;
  }

  /** To all nodes at the same moment: a deletion of the same blob comes after it on each of them, or before. */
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
