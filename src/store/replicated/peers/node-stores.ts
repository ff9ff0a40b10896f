// The stores of all nodes, this one's included. A node that does not answer is left alone for a while, so that not every call has to
// find out by itself. Then one call tries it, and until that is answered the others go on without the node.

import type { BlobStore } from '../../../base/blob-store.js';
import type { Clock } from '../../../base/clock.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';

export interface NodeStoresDeps<Store> {
  /** The store of a node, as often as it is asked for. Its calls fail with `unavailable` or `timeout` when the node does not answer. */
  of(nodeId: string): Store;
  readonly clock: Pick<Clock, 'monotonic'>;
}

/** Why a call to a node is given up that others have not waited for. */
export const tooSlow: CairnError = new CairnError(
  'timeout',
  'this node took so much longer than the others that they did not wait for it',
);

interface Rest {
  readonly milliseconds: number;
  readonly begunAt: number;
  readonly until: number;
}

export class NodeStores<Store = BlobStore> {
  readonly #deps: NodeStoresDeps<Store>;
  readonly #resting = new Map<string, Rest>();
  readonly #answeredAt = new Map<string, number>();

  constructor(deps: NodeStoresDeps<Store>) {
    this.#deps = deps;
  }

  isResting(nodeId: string): boolean {
    const rest = this.#resting.get(nodeId);
    return rest !== undefined && rest.until > this.#deps.clock.monotonic();
  }

  /** `signal` ends the question. If it does so with `tooSlow`, and the node has answered nothing else meanwhile, it hangs. */
  async ask<T>(nodeId: string, question: (store: Store) => Promise<T>, signal?: AbortSignal): Promise<T> {
    const { clock } = this.#deps;
    const askedAt = clock.monotonic();
    const rest = this.#resting.get(nodeId);
    if (rest !== undefined && rest.until <= askedAt) {
      this.#resting.set(nodeId, { ...rest, until: askedAt + rest.milliseconds });
    }
    try {
      const answer = await question(this.#deps.of(nodeId));
      this.#answeredAt.set(nodeId, clock.monotonic());
      this.#resting.delete(nodeId);
      return answer;
    } catch (error) {
      const hangs = signal?.reason === tooSlow && (this.#answeredAt.get(nodeId) ?? 0) < askedAt;
      if (isSilence(error) || hangs) this.#rest(nodeId, askedAt);
      throw error;
    }
  }

  /** To be called when a node is needed that may be back. Its next failure counts as one more. */
  wake(nodeId: string): void {
    const rest = this.#resting.get(nodeId);
    if (rest !== undefined) this.#resting.set(nodeId, { ...rest, until: this.#deps.clock.monotonic() });
  }

  #rest(nodeId: string, askedAt: number): void {
    const before = this.#resting.get(nodeId);
    // Calls that were under way together fail together, and count as one failure.
    if (before !== undefined && askedAt <= before.begunAt) return;
    const begunAt = this.#deps.clock.monotonic();
    const { first, most } = limits.nodeRestMilliseconds;
    const milliseconds = Math.min(Math.max(2 * (before?.milliseconds ?? 0), first), most);
    this.#resting.set(nodeId, { milliseconds, begunAt, until: begunAt + milliseconds });
  }
}

/** Whether a failed call says nothing but that the node could not be asked. */
export function isSilence(error: unknown): boolean {
  const code = errorCode(error);
  return error instanceof CairnError && (code === 'unavailable' || code === 'timeout');
}
