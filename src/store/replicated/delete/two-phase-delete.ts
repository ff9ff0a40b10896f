// The initiator of a two-phase delete of replicated blobs, which may have clients on every node:
//   1. Prepare. A majority of a blob's replicas hides it from callers that would rely on it.
//   2. Vote. Every node with clients reports which of the blobs they hold. A client that found a blob before step 1 has
//      its hold by now.
//   3. The caller advances the epoch and checks the GC roots again (`gc/deletion-epoch.ts`).
//   4. Commit. The replicas that prepared a blob delete it, unless it was written again.
// Any node may initiate a delete at any time, and may pause between the steps: a replica deletes only blobs that are
// still prepared. A cache's lease is recorded on a majority of the replicas, so at least one replica in step 1 knows it
// and refuses.

import { unlessCanceled } from '../../../base/async/interruptible.js';
import type { Clock } from '../../../base/clock.js';
import { type BlobHash, hashKey } from '../../../base/digest.js';
import { assert, type CairnError } from '../../../base/errors.js';
import { clusterLimits } from '../../../base/limits/cluster.js';
import { type Random, uniqueName } from '../../../base/random.js';
import type { DeletionCause } from '../../../base/store/deletion-cause.js';
import { isUnreachable, NodeStores } from '../peers/node-stores.js';
import type { ReplicaLag } from '../peers/replica-lag.js';
import { type ClusterMap, cutOff } from '../placement/cluster-map.js';
import { type Placement, partitionOf } from '../placement/placement.js';
import type { PartitionReplica, StaleMarks } from '../placement/stale-marks.js';
import { awaitQuorum, type NodeCall, type Outcomes, type Verdict } from '../quorum/await-quorum.js';
import { canDelete, refusalToDelete } from '../quorum/deletion-quorum.js';
import type { InFlightChanges } from '../quorum/in-flight-changes.js';
import type { Tombstones } from '../quorum/tombstones.js';
import type { CommitResult, DeleteParticipant } from '../replica/delete-participant.js';

export interface TwoPhaseDeletesDeps {
  readonly map: ClusterMap;
  readonly staleMarks: Pick<StaleMarks, 'mark'>;
  readonly tombstones: Pick<Tombstones, 'record'>;
  /** A backfill waits for the deletions in here before it decides about their blobs. */
  readonly changes: Pick<InFlightChanges, 'add'>;
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
  readonly random: Random;
  readonly lag?: ReplicaLag;
  /** The nodes that have clients. Fails with `failed_precondition` if one of them cannot be asked. */
  clientNodes(): Promise<readonly string[]>;
  nodeOf(nodeId: string): DeleteParticipant;
}

export interface PreparedTransaction {
  readonly blobs: readonly BlobHash[];
  readonly refused?: ReadonlyMap<string, CairnError>;
  commit(unreachable: readonly BlobHash[]): Promise<CommitResult>;
}

/** Every node that the placement names for one of the blobs, with the partition. */
export function holdersOf(placement: Placement, blobs: readonly BlobHash[]): PartitionReplica[] {
  return [...new Set(blobs.map((blob) => partitionOf(placement, blob)))].flatMap((partition) => {
    const { replicas, joining, leaving } = placement.partitions[partition]!;
    return [...replicas, ...joining, ...leaving].map((nodeId) => ({ nodeId, partition }));
  });
}

interface DeleteTransaction {
  readonly name: string;
  readonly cause: DeletionCause;
  readonly beganAt: number;
  /** The blobs that each contacted node has prepared, by `hashKey`. */
  readonly prepared: ReadonlyMap<string, ReadonlySet<string>>;
}

function isPreparedAt({ prepared }: Pick<DeleteTransaction, 'prepared'>, blob: BlobHash): (nodeId: string) => boolean {
  const key = hashKey(blob);
  return (nodeId) => prepared.get(nodeId)?.has(key) === true;
}

export class TwoPhaseDeletes {
  readonly preparesExplicitDeletes = true;
  readonly #nodes: NodeStores<DeleteParticipant>;

  constructor(private readonly deps: TwoPhaseDeletesDeps) {
    this.#nodes = new NodeStores({ of: deps.nodeOf, clock: deps.clock, lag: deps.lag });
  }

  refusals(blobs: readonly BlobHash[]): ReadonlyMap<string, CairnError> {
    const { map } = this.deps;
    if (map.isCurrent) return this.#refusals(blobs, () => (nodeId) => map.isUp(nodeId));
    const reason = cutOff();
    return new Map(blobs.map((blob) => [hashKey(blob), reason]));
  }

  /** `reaches(blob)` selects the nodes that take part in deleting the blob. */
  #refusals(
    blobs: readonly BlobHash[],
    reaches: (blob: BlobHash) => (nodeId: string) => boolean,
  ): ReadonlyMap<string, CairnError> {
    const { map } = this.deps;
    const impossible = blobs.filter((blob) => !canDelete(map, blob, reaches(blob)));
    return new Map(impossible.map((blob) => [hashKey(blob), refusalToDelete(map, blob, reaches(blob))]));
  }

  /** Steps 1 and 2. GC fails if a node with clients does not vote. An explicit delete ignores holds, and has no vote. */
  async prepare(blobs: readonly BlobHash[], cause: DeletionCause): Promise<PreparedTransaction> {
    if (cause !== 'ordered') return this.#prepareUnheld(blobs, cause);
    const transaction = await this.#begin(blobs, cause);
    const refused = this.#refusals(blobs, (blob) => isPreparedAt(transaction, blob));
    const allowed = blobs.filter((blob) => !refused.has(hashKey(blob)));
    return { blobs: allowed, refused, commit: (unreachable) => this.#commit(transaction, allowed, unreachable) };
  }

  async #prepareUnheld(blobs: readonly BlobHash[], cause: DeletionCause): Promise<PreparedTransaction> {
    // Filter out held blobs first, so that their clients do not have to wait for the delete.
    const free = await this.#unheld(blobs, cause);
    const transaction = await this.#begin(free, cause);
    try {
      const prepared = free.filter((blob) => this.#isEnough(cause, blob, isPreparedAt(transaction, blob)));
      const allowed = await this.#unheld(prepared, cause);
      return { blobs: allowed, commit: (unreachable) => this.#commit(transaction, allowed, unreachable) };
    } catch (error) {
      await this.#commit(transaction, [], []);
      throw error;
    }
  }

  /**
   * Collects the votes: returns the blobs that no client on any node holds. Writes cannot wait until a failed node counts
   * as offline, so an eviction skips it immediately. The replicas know the leases of its clients.
   */
  async #unheld(blobs: readonly BlobHash[], cause: DeletionCause): Promise<readonly BlobHash[]> {
    const { clientNodes, nodeOf } = this.deps;
    if (blobs.length === 0) return [];
    const nodeIds = await clientNodes();
    const isEviction = cause !== 'unneeded';
    const skip = (error: unknown) => (isEviction && isUnreachable(error) ? [] : Promise.reject(error));
    const responses = await Promise.all(
      nodeIds.map((nodeId) => nodeOf(nodeId).findHeld(blobs, isEviction).catch(skip)),
    );
    const held = new Set(responses.flat().map(hashKey));
    return blobs.filter((blob) => !held.has(hashKey(blob)));
  }

  async #begin(blobs: readonly BlobHash[], cause: DeletionCause): Promise<DeleteTransaction> {
    const { map, clock, random } = this.deps;
    const name = uniqueName(random);
    const beganAt = clock.monotonic();
    const requests = new Map<string, BlobHash[]>();
    for (const blob of blobs) {
      const holders = holdersOf(map.placement, [blob]).map(({ nodeId }) => nodeId);
      for (const nodeId of new Set([...holders, ...map.withPreexistingBlobs])) {
        if (!map.isUp(nodeId)) continue;
        requests.getOrInsert(nodeId, []).push(blob);
      }
    }
    const responses = await this.#callAll(
      requests,
      (node, some) => node.prepare(name, some, cause),
      (done) => blobs.every((blob) => this.#isEnough(cause, blob, (nodeId) => done.has(nodeId))),
    );
    // One replica's refusal vetoes the blob on all of them.
    const staying = new Set([...responses.values()].flat().map(hashKey));
    const keysOf = (nodeId: string) => (responses.has(nodeId) ? requests.get(nodeId)! : []).map(hashKey);
    const prepared = new Map(
      [...requests.keys()].map((nodeId) => [nodeId, new Set(keysOf(nodeId).filter((key) => !staying.has(key)))]),
    );
    return { name, cause, beganAt, prepared };
  }

  /** Sends each node its blobs. Once `isEnough` holds, the remaining nodes get a grace period and their allowance. */
  async #callAll<T>(
    requests: ReadonlyMap<string, readonly BlobHash[]>,
    call: (node: DeleteParticipant, blobs: readonly BlobHash[]) => Promise<T>,
    isEnough: (done: ReadonlyMap<string, T>) => boolean,
  ): Promise<ReadonlyMap<string, T>> {
    const nodes = this.#nodes;
    const attempts = [...requests].map(([nodeId, blobs]): NodeCall<T> => {
      const run = (stopped: AbortSignal) =>
        nodes.call(nodeId, (node) => unlessCanceled(call(node, blobs), stopped), stopped);
      return { nodeId, run };
    });
    const judge = ({ done }: Outcomes<T>): Verdict => {
      if (!isEnough(done)) return 'open';
      return attempts.some(({ nodeId }) => !done.has(nodeId) && !nodes.isFailing(nodeId)) ? 'enough' : 'over';
    };
    return (await awaitQuorum(attempts, judge, this.deps.clock, { lag: nodes.lag })).done;
  }

  #commit(
    transaction: DeleteTransaction,
    allowed: readonly BlobHash[],
    unreachable: readonly BlobHash[],
  ): Promise<CommitResult> {
    const keys = new Set(allowed.map(hashKey));
    assert(
      unreachable.every((blob) => keys.has(hashKey(blob))),
      'a delete commits only blobs that a quorum has prepared and no vote has retained',
    );
    return this.deps.changes.add(unreachable, this.#recordAndDelete(transaction, unreachable));
  }

  /**
   * Every explicit delete gets a tombstone. Collected and evicted blobs get one only if a node misses the delete: if a
   * restored snapshot brings one back, it is collected or evicted again.
   */
  async #recordAndDelete(transaction: DeleteTransaction, unreachable: readonly BlobHash[]): Promise<CommitResult> {
    if (transaction.cause === 'ordered' && this.deps.map.isCurrent) {
      await this.deps.tombstones.record(unreachable, 'deleted').catch(async (error: unknown) => {
        await this.#delete(transaction, []);
        throw error;
      });
    }
    return this.#delete(transaction, unreachable);
  }

  async #delete(
    { name, cause, beganAt, prepared }: DeleteTransaction,
    unreachable: readonly BlobHash[],
  ): Promise<CommitResult> {
    const { map, clock, staleMarks, tombstones } = this.deps;
    // After a long pause the replicas may have aborted the transaction.
    const isLate = clock.monotonic() - beganAt > clusterLimits.pendingDeleteMilliseconds / 2;
    const deletable = isLate || !map.isCurrent ? [] : unreachable;
    const requests = new Map(
      [...prepared].map(([nodeId, keys]) => [nodeId, deletable.filter((blob) => keys.has(hashKey(blob)))]),
    );
    const goneAt = (nodeId: string, response: CommitResult | undefined): ReadonlySet<string> => {
      const aborted = new Set(response?.aborted.map(hashKey));
      const asked = response === undefined ? [] : requests.get(nodeId)!.map(hashKey);
      return new Set(asked.filter((key) => !aborted.has(key)));
    };
    const responses = await this.#callAll(
      requests,
      (node, some) => node.commit(name, some),
      (done) => {
        const gone = new Map([...done].map(([nodeId, response]) => [nodeId, goneAt(nodeId, response)]));
        const isGoneAt = (blob: BlobHash) => (nodeId: string) => gone.get(nodeId)?.has(hashKey(blob)) === true;
        return deletable.every((blob) => this.#isEnough(cause, blob, isGoneAt(blob)));
      },
    );
    const gone = new Map([...requests.keys()].map((nodeId) => [nodeId, goneAt(nodeId, responses.get(nodeId))]));
    const isGoneAt = (blob: BlobHash) => (nodeId: string) => gone.get(nodeId)?.has(hashKey(blob)) === true;
    const isGone = (blob: BlobHash) => this.#isEnough(cause, blob, isGoneAt(blob));
    await staleMarks.mark(() =>
      deletable.flatMap((blob): PartitionReplica[] => {
        const holders = holdersOf(map.placement, [blob]);
        const isAsked = ({ nodeId }: PartitionReplica) => isPreparedAt({ prepared }, blob)(nodeId);
        const mayBeGone = ({ nodeId }: PartitionReplica) => isGoneAt(blob)(nodeId) || !responses.has(nodeId);
        if (!holders.some((holder) => isAsked(holder) && mayBeGone(holder))) return [];
        // If the delete has no quorum, the replicas that applied it must fetch the blob again.
        return holders.filter(({ nodeId }) => !isGone(blob) || !isGoneAt(blob)(nodeId));
      }),
    );
    const isMissed = (blob: BlobHash) => holdersOf(map.placement, [blob]).some(({ nodeId }) => !isGoneAt(blob)(nodeId));
    const missed = deletable.filter((blob) => isGone(blob) && isMissed(blob));
    await tombstones.record(missed, cause === 'ordered' ? 'deleted' : 'collected');
    const found = new Set([...responses.values()].flatMap(({ deleted }) => deleted).map(hashKey));
    return {
      deleted: deletable.filter((blob) => found.has(hashKey(blob)) && isGone(blob)),
      aborted: unreachable.filter((blob) => !isGone(blob)),
    };
  }

  /** Whether these nodes are a delete quorum. GC and eviction need only a majority, since they can be repeated. */
  #isEnough(cause: DeletionCause, blob: BlobHash, takesPart: (nodeId: string) => boolean): boolean {
    const { placement, withPreexistingBlobs } = this.deps.map;
    return canDelete(
      { placement, withPreexistingBlobs: cause === 'ordered' ? withPreexistingBlobs : [] },
      blob,
      takesPart,
    );
  }
}
