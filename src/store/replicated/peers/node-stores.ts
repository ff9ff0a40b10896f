// The stores of all nodes, including this one, each behind a circuit breaker. An unresponsive node is backed off
// exponentially, so that not every call has to time out. After the backoff one call probes the node, and other calls
// avoid it until the probe succeeds or another backoff period has passed.

import type { BlobStore } from '../../../base/blob-store.js';
import type { Clock } from '../../../base/clock.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';

export interface NodeStoresDeps<Store> {
  /** Called for each request. The store's methods fail with `unavailable` or `timeout` if the node does not respond. */
  of(nodeId: string): Store;
  readonly clock: Pick<Clock, 'monotonic'>;
}

/** The abort reason for a straggler whose grace period has ended. */
export const tooSlow: CairnError = new CairnError(
  'timeout',
  'the node responded too slowly compared with the other replicas',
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

  /**
   * If `signal` aborts with `tooSlow` and the node has completed no other call meanwhile, the node counts as
   * unresponsive.
   */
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

  /** Ends the node's backoff early, because it is needed for a quorum. Another failure still doubles the backoff. */
  wake(nodeId: string): void {
    const rest = this.#resting.get(nodeId);
    if (rest !== undefined) this.#resting.set(nodeId, { ...rest, until: this.#deps.clock.monotonic() });
  }

  #rest(nodeId: string, askedAt: number): void {
    const before = this.#resting.get(nodeId);
    // Concurrent calls fail together, and count as one failure.
    if (before !== undefined && askedAt <= before.begunAt) return;
    const begunAt = this.#deps.clock.monotonic();
    const { first, most } = limits.nodeRestMilliseconds;
    const milliseconds = Math.min(Math.max(2 * (before?.milliseconds ?? 0), first), most);
    this.#resting.set(nodeId, { milliseconds, begunAt, until: begunAt + milliseconds });
  }
}

/** Whether the error only means that the node did not respond. */
export function isSilence(error: unknown): boolean {
  const code = errorCode(error);
  return error instanceof CairnError && (code === 'unavailable' || code === 'timeout');
}
