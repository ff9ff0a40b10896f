// The stores of all nodes, including this one, each behind a circuit breaker. An unresponsive node is backed off
// exponentially, so that not every call has to time out. After the backoff one call probes the node, and other calls
// avoid it until the probe succeeds or another backoff period has passed.

import type { Clock } from '../../../base/clock.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import type { BlobStore } from '../../../base/store/blob-store.js';
import { ReplicaLag } from './replica-lag.js';

/** Backoff before an unresponsive node is tried again. It must later backfill the writes that it missed. */
export const nodeBackoffMilliseconds = { first: 250, most: 2000 } as const;

export interface NodeStoresDeps<Store> {
  /** Called for each request. The store's methods fail with `unavailable` or `timeout` if the node does not respond. */
  of(nodeId: string): Store;
  readonly clock: Pick<Clock, 'monotonic'>;
  /** Shared by all of a thread's calls to the same nodes. Default: a new one. */
  readonly lag?: ReplicaLag | undefined;
}

/** The abort reason for a straggler whose grace period has ended. */
export const tooSlow: CairnError = new CairnError(
  'timeout',
  'the node responded too slowly compared with the other replicas',
);

interface Backoff {
  readonly milliseconds: number;
  readonly begunAt: number;
  readonly until: number;
  /** False if a call only outlasted its grace period, as it may on a busy node. */
  readonly hasFailed: boolean;
}

export class NodeStores<Store = BlobStore> {
  readonly lag: ReplicaLag;
  readonly #backoffs = new Map<string, Backoff>();
  readonly #respondedAt = new Map<string, number>();

  constructor(private readonly deps: NodeStoresDeps<Store>) {
    this.lag = deps.lag ?? new ReplicaLag(deps.clock);
  }

  /** For synchronous calls, which say nothing about the node's health. */
  of(nodeId: string): Store {
    return this.deps.of(nodeId);
  }

  /** Whether reads should prefer other nodes. */
  isBackedOff(nodeId: string): boolean {
    return this.#currentBackoff(nodeId) !== undefined || this.lag.isBehind(nodeId);
  }

  /** Whether changes should do without the node. That makes it stale, so one slow response is not enough. */
  isFailing(nodeId: string): boolean {
    return this.#currentBackoff(nodeId)?.hasFailed === true || this.lag.isBehind(nodeId);
  }

  #currentBackoff(nodeId: string): Backoff | undefined {
    const backoff = this.#backoffs.get(nodeId);
    return backoff !== undefined && backoff.until > this.deps.clock.monotonic() ? backoff : undefined;
  }

  /** A node counts as unresponsive if `signal` aborts with `tooSlow` and no other call to it succeeded meanwhile. */
  async call<T>(nodeId: string, request: (store: Store) => Promise<T>, signal?: AbortSignal): Promise<T> {
    const { clock } = this.deps;
    const sentAt = clock.monotonic();
    const backoff = this.#backoffs.get(nodeId);
    if (backoff !== undefined && backoff.until <= sentAt) {
      this.#backoffs.set(nodeId, { ...backoff, until: sentAt + backoff.milliseconds });
    }
    try {
      const result = await request(this.deps.of(nodeId));
      this.#respondedAt.set(nodeId, clock.monotonic());
      this.#backoffs.delete(nodeId);
      return result;
    } catch (error) {
      const hangs = signal?.reason === tooSlow && (this.#respondedAt.get(nodeId) ?? 0) < sentAt;
      if (isUnreachable(error) || hangs) this.#backoff(nodeId, sentAt, isUnreachable(error));
      throw error;
    }
  }

  #backoff(nodeId: string, sentAt: number, hasFailed: boolean): void {
    const before = this.#backoffs.get(nodeId);
    // Concurrent calls fail together, and count as one failure.
    if (before !== undefined && sentAt <= before.begunAt && (before.hasFailed || !hasFailed)) return;
    const begunAt = this.deps.clock.monotonic();
    const { first, most } = nodeBackoffMilliseconds;
    const milliseconds = Math.min(Math.max(2 * (before?.milliseconds ?? 0), first), most);
    this.#backoffs.set(nodeId, { milliseconds, begunAt, until: begunAt + milliseconds, hasFailed });
  }
}

/** Whether the error only means that the node did not respond. */
export function isUnreachable(error: unknown): boolean {
  const code = errorCode(error);
  return error instanceof CairnError && (code === 'unavailable' || code === 'timeout');
}
