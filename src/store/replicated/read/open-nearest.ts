// Opens the nearest replica of a blob. The returned handle fails over to the other replicas.

import { unlessCanceled } from '../../../base/async/interruptible.js';
import type { Clock } from '../../../base/clock.js';
import type { BlobHash } from '../../../base/digest.js';
import type { BlobHandle, BlobStore, OpenOptions } from '../../../base/store/blob-store.js';
import type { Hedges } from '../peers/hedges.js';
import { isUnreachable } from '../peers/node-stores.js';
import type { StaleMarks } from '../placement/stale-marks.js';
import { awaitQuorum, type NodeCall, type Verdict } from '../quorum/await-quorum.js';
import { partitionAt, type ReplicaSetDeps, readingOrderOf, withSlowNearest } from '../quorum/replica-set.js';
import { mayHideBlob, throwIfInconclusive } from './find-replicas.js';
import { findDeleted, type HideDeletedDeps, isStaleCopy } from './hide-deleted.js';
import { ReplicatedHandle, type ReplicatedHandleDeps } from './replicated-handle.js';

export interface OpenNearestDeps extends ReplicaSetDeps, Pick<HideDeletedDeps, 'tombstones'> {
  readonly staleMarks: Pick<StaleMarks, 'mark' | 'staleSince'>;
  readonly hedges: Hedges;
  readonly clock: Clock;
}

export async function openNearest(
  deps: OpenNearestDeps,
  hash: BlobHash,
  options?: OpenOptions,
): Promise<BlobHandle | undefined> {
  const { map, nodes, staleMarks, hedges } = deps;
  const { index } = partitionAt(map, hash);
  const order = readingOrderOf(deps, index);
  const readers = [...order.nearest, ...order.others, ...order.away];
  // Read the stale marks first: a node may catch up while it is being queried.
  const stale = readers.filter((nodeId) => isStaleCopy(deps, { hash, nodeId }));
  const search = new ReplicaSearch(deps, hash, readers, options);
  await search.query(order.nearest, () => 'enough');
  const { others, away } = search.isWaiting ? withSlowNearest(order) : order;
  await search.query(others);
  if (search.isOpen) await search.query(away);
  const first = search.end();
  if (first === undefined) return undefined;
  let mayBeDeleted = false;
  const onUndecided = () => {
    mayBeDeleted = true;
  };
  if (stale.includes(first.nodeId) && (await findDeleted(deps, [hash], onUndecided)).size > 0) {
    await first.handle.close();
    return undefined;
  }
  return new ReplicatedHandle({
    self: map.self,
    first,
    mayBeDeleted,
    others: readers.filter((nodeId) => nodeId !== first.nodeId),
    openAt: (nodeId) => nodes.call(nodeId, (store) => store.open(hash)),
    hedges,
    // The stale mark makes the node backfill the blob. If marking fails, the node's own scrubber finds the damage.
    onLost: (lost) => {
      staleMarks.mark(() => [{ nodeId: lost, partition: index }]).catch(() => {});
    },
  });
}

class ReplicaSearch {
  readonly #hash: BlobHash;
  /** The nodes that have not responded, including those not queried yet. */
  readonly #unresponsive: Set<string>;
  /** The calls in flight, by node. They stay open from one round to the next. */
  readonly #calls = new Map<string, Promise<void>>();
  readonly #failures: unknown[] = [];
  #found: ReplicatedHandleDeps['first'] | undefined;
  #isOver = false;

  constructor(
    private readonly deps: OpenNearestDeps,
    hash: BlobHash,
    readers: readonly string[],
    private readonly options: OpenOptions | undefined,
  ) {
    this.#hash = hash;
    this.#unresponsive = new Set(readers);
  }

  /** Whether the blob was not found, but may still be on the remaining nodes. */
  get isOpen(): boolean {
    return this.#found === undefined && mayHideBlob(this.deps.map, this.#hash, [...this.#unresponsive]);
  }

  get isWaiting(): boolean {
    return this.#calls.size > 0;
  }

  /** Resolves when a replica is found or `judge` ends the round. Does nothing if an earlier round found one. */
  async query(nodeIds: readonly string[], judge = (): Verdict => (this.isOpen ? 'open' : 'enough')): Promise<void> {
    if (this.#found !== undefined || nodeIds.length === 0) return;
    const { map, nodes, clock } = this.deps;
    if (nodeIds[0] === map.self && nodeIds.length === 1) {
      await nodes.call(map.self, (store) => this.#openAt(map.self, store)).catch(() => {});
      return;
    }
    const attempts = nodeIds.map((nodeId): NodeCall<void> => {
      const run = (stopped: AbortSignal) =>
        nodes.call(nodeId, (store) => unlessCanceled(this.#callAt(nodeId, store), stopped), stopped);
      return { nodeId, run };
    });
    await awaitQuorum(attempts, () => (this.#found === undefined ? judge() : 'over'), clock);
  }

  #callAt(nodeId: string, store: BlobStore): Promise<void> {
    return this.#calls.getOrInsertComputed(nodeId, () =>
      this.#openAt(nodeId, store).finally(() => this.#calls.delete(nodeId)),
    );
  }

  async #openAt(nodeId: string, store: BlobStore): Promise<void> {
    try {
      const handle = await store.open(this.#hash, this.options);
      this.#unresponsive.delete(nodeId);
      if (handle === undefined) return;
      // Another node was faster.
      if (this.#isOver || this.#found !== undefined) await handle.close();
      else this.#found = { nodeId, handle };
    } catch (error) {
      if (!isUnreachable(error)) {
        this.#unresponsive.delete(nodeId);
        this.#failures.push(error);
      }
      throw error;
    }
  }

  /** Returns the replica found. Otherwise throws a node's error, or `unavailable` if too many did not respond. */
  end(): ReplicatedHandleDeps['first'] | undefined {
    this.#isOver = true;
    if (this.#found !== undefined) return this.#found;
    if (this.#failures.length > 0) throw this.#failures[0];
    throwIfInconclusive(this.deps.map, this.#hash, [...this.#unresponsive]);
    return undefined;
  }
}
