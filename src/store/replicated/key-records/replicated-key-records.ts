// Replicated key records. Each is stored on the replicas of its key's partition, like a blob.
//   - Quorum write: a write is acknowledged when it is durable on a majority, and the replicas that missed it are
//     marked stale.
//   - Read one: a replica that is not stale has the latest write, so its response is enough. Stale marks reach the
//     other nodes with a short delay, during which a read may return the previous value.
//   - A node that is cut off from the metadata receives no stale marks, so it returns no record that can change.

import { unlessCanceled } from '../../../base/async/interruptible.js';
import type { BlobHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import type { KeyReadOptions, KeyRecord, KeyRecordStore } from '../../../base/store/key-record-store.js';
import type { NodeStores } from '../peers/node-stores.js';
import { type ClusterMap, cutOff, throwIfCutOff } from '../placement/cluster-map.js';
import { majority, partitionOf } from '../placement/placement.js';
import type { StaleMarks } from '../placement/stale-marks.js';
import { awaitQuorum, type NodeCall, type Outcomes } from '../quorum/await-quorum.js';
import { markStale } from '../quorum/mark-stale.js';
import { type QueryReplicasDeps, queryReplicas } from '../quorum/query-replicas.js';
import {
  hasSkipped,
  mayHideWrite,
  missesNothing,
  readersOf,
  verdictWithout,
  writersOf,
} from '../quorum/replica-set.js';
import { failureOf, verdictOn } from '../quorum/write-outcome.js';
import type { KeyedBlob, NodeKeyRecords } from './node-key-records.js';

export interface ReplicatedKeyRecordsDeps extends QueryReplicasDeps<NodeKeyRecords> {
  readonly map: ClusterMap;
  readonly nodes: NodeStores<NodeKeyRecords>;
  readonly staleMarks: Pick<StaleMarks, 'mark'>;
  readonly isLater: (keyRecord: Uint8Array, other: Uint8Array) => boolean;
  /** Whether a later write can give the record's key another meaning. True for a cache key, and false for an alias. */
  readonly isMutable: (keyRecord: Uint8Array) => boolean;
  /** True while stale marks may reach this node late, as behind a slow disk. Reads then ask a quorum. */
  readonly areMarksLate?: (() => boolean) | undefined;
  /** The records on this node's disk, which sees most writes. */
  readonly disk: Pick<KeyRecordStore, 'readNow' | 'written'>;
}

export class ReplicatedKeyRecords implements KeyRecordStore {
  constructor(private readonly deps: ReplicatedKeyRecordsDeps) {}

  isReplicated(): boolean {
    return true;
  }

  written(key: BlobHash, signal: AbortSignal): Promise<void> {
    return this.deps.disk.written(key, signal);
  }

  readNow(key: BlobHash, bytesMin?: number): Uint8Array | undefined {
    const { map, nodes, disk } = this.deps;
    const isCurrent = this.#missesNothing(map.self, this.#partitionOf(key)) && !nodes.isBackedOff(map.self);
    return isCurrent ? disk.readNow?.(key, bytesMin) : undefined;
  }

  /** Fails with `unavailable` instead of returning a record that may have been overwritten. */
  async read(keys: readonly BlobHash[], options?: KeyReadOptions): Promise<(Uint8Array | undefined)[]> {
    const { map, isMutable } = this.deps;
    if (options?.missesIfCutOff && !map.isCurrent) return keys.map(() => undefined);
    const isFinal = (keyRecord: Uint8Array | undefined) => keyRecord !== undefined && !isMutable(keyRecord);
    const call = (keyRecords: NodeKeyRecords, some: readonly BlobHash[]) => keyRecords.readNotes(some);
    /** The partitions whose nearest reader has every acknowledged write. */
    const believed = new Set<number>();
    const nearestOf = (partition: number) => {
      const [nearest] = this.#readers(partition);
      if (nearest === undefined) return [];
      if (this.#missesNothing(nearest, partition)) believed.add(partition);
      return [nearest];
    };
    const nearest = await queryReplicas(this.deps, keys, nearestOf, call, ({ unresponsive }) =>
      unresponsive.has(map.self) ? 'open' : 'enough',
    );
    const found = nearest.map(({ values }) => values[0]);
    const refuseIfCutOff = () => {
      if (!map.isCurrent && found.some((keyRecord) => keyRecord !== undefined && isMutable(keyRecord))) throw cutOff();
    };
    refuseIfCutOff();
    const left = keys.flatMap((key, at) => {
      const isKnown =
        isFinal(found[at]) || (nearest[at]!.unresponsive.size === 0 && believed.has(this.#partitionOf(key)));
      return isKnown ? [] : [at];
    });
    if (left.length === 0) return found;
    // A nearest node that has not responded in time is asked again, because it may have the only copy.
    const responded = new Map(left.map((at) => [this.#partitionOf(keys[at]!), nearest[at]!.responders[0]]));
    const others = await queryReplicas(
      this.deps,
      left.map((at) => keys[at]!),
      (partition) => this.#readers(partition).filter((nodeId) => nodeId !== responded.get(partition)),
      call,
      ({ unresponsive }, i) => {
        const at = left[i]!;
        const isHidden = this.#mayHideWrite(keys[at]!, [...unresponsive]);
        return isHidden ? 'open' : verdictWithout(this.deps, unresponsive);
      },
    );
    for (const [i, { values, responders, unresponsive }] of others.entries()) {
      const at = left[i]!;
      const keyRecords = values.filter((keyRecord) => keyRecord !== undefined);
      found[at] = keyRecords.reduce<Uint8Array | undefined>(
        (last, keyRecord) => (last === undefined || this.deps.isLater(keyRecord, last) ? keyRecord : last),
        found[at],
      );
      const isConfirmed =
        found[at] !== undefined &&
        responders.some((nodeId) => this.#missesNothing(nodeId, this.#partitionOf(keys[at]!)));
      if (!isFinal(found[at]) && !isConfirmed) this.#throwIfInconclusive(keys[at]!, [...unresponsive]);
    }
    refuseIfCutOff();
    return found;
  }

  #missesNothing(nodeId: string, partition: number): boolean {
    return missesNothing(this.deps.map, nodeId, partition) && !this.deps.areMarksLate?.();
  }

  #readers(partition: number): string[] {
    return readersOf(this.deps, partition);
  }

  #partitionOf(key: BlobHash): number {
    return partitionOf(this.deps.map.placement, key);
  }

  /** Whether the latest write could exist only on these nodes. */
  #mayHideWrite(key: BlobHash, unresponsive: readonly string[]): boolean {
    return mayHideWrite(this.deps.map, this.#partitionOf(key), unresponsive);
  }

  /** Throws if the key's latest record could be only on a quorum of unresponsive nodes. */
  #throwIfInconclusive(key: BlobHash, unresponsive: readonly string[]): void {
    if (!this.#mayHideWrite(key, unresponsive)) return;
    throw new CairnError('unavailable', `cannot read the key: no response from ${unresponsive.join(', ')}`);
  }

  write(keyRecords: readonly KeyRecord[]): Promise<void> {
    return this.#write(keyRecords, false);
  }

  async #write(keyRecords: readonly KeyRecord[], isLast: boolean): Promise<void> {
    const { map, nodes, clock } = this.deps;
    const batches = new Map<string, Set<KeyRecord>>();
    const partitions = [...new Set(keyRecords.map(({ key }) => map.placement.partitions[this.#partitionOf(key)]!))];
    const writers = new Map(
      partitions.map((partition) => [partition, writersOf(this.deps, partition, majority(partition), isLast)]),
    );
    for (const keyRecord of keyRecords) {
      for (const nodeId of writers.get(map.placement.partitions[this.#partitionOf(keyRecord.key)]!)!) {
        batches.getOrInsertComputed(nodeId, () => new Set()).add(keyRecord);
      }
    }
    const attempts = [...batches].map(([nodeId, batch]): NodeCall<void> => {
      const run = (stopped: AbortSignal) =>
        nodes.call(nodeId, (theirs) => unlessCanceled(theirs.mergeNotes([...batch]), stopped), stopped);
      return { nodeId, run };
    });
    const isOpen = (soFar: Outcomes<void>) =>
      partitions.some((partition) => verdictOn(partition, majority(partition), soFar) === 'open');
    const outcomes = await awaitQuorum(attempts, (soFar) => (isOpen(soFar) ? 'open' : 'enough'), clock, {
      lag: nodes.lag,
    });
    const failed = partitions.filter((partition) => verdictOn(partition, majority(partition), outcomes) !== 'enough');
    if (failed.length > 0) {
      const mayRetry = !isLast && failed.some((partition) => hasSkipped(this.deps, partition, outcomes));
      if (!mayRetry) throw failureOf(outcomes.failed, undefined);
      return this.#write(keyRecords, true);
    }
    throwIfCutOff(map);
    const written = keyRecords.map((keyRecord) => {
      const has = (nodeId: string) => outcomes.done.has(nodeId) && batches.get(nodeId)!.has(keyRecord);
      return { hash: keyRecord.key, done: { has } };
    });
    const haveQuorum = await markStale(this.deps, written);
    const left = keyRecords.filter((_, at) => !haveQuorum[at]);
    if (left.length > 0) await this.#write(left, isLast);
  }

  /** Replicas that already have the records write nothing. */
  keep(keyRecords: readonly KeyRecord[]): Promise<void> {
    return this.write(keyRecords);
  }

  /** Queries all nodes. Fails with `unavailable` if so many are unresponsive that a cache key could be missed. */
  async findCacheKeys(blobs: readonly BlobHash[]): Promise<KeyedBlob[]> {
    if (blobs.length === 0) return [];
    const { map, nodes, clock } = this.deps;
    // Adjacent partitions are often the same object.
    const partitions = [...new Set(map.placement.partitions)];
    // A node with pre-existing data may have cache keys that no other node has.
    const { withPreexistingBlobs } = map;
    const nodeIds = partitions.flatMap(({ replicas, leaving }) => [...replicas, ...leaving]);
    const holders = [...new Set([...nodeIds, ...withPreexistingBlobs])];
    const attempts = holders
      .filter((nodeId) => map.isUp(nodeId))
      .map((nodeId): NodeCall<KeyedBlob[]> => {
        const run = (stopped: AbortSignal) =>
          nodes.call(nodeId, (keyRecords) => unlessCanceled(keyRecords.findCacheKeys(blobs), stopped), stopped);
        return { nodeId, run };
      });
    const isHidden = ({ done }: Outcomes<unknown>) =>
      withPreexistingBlobs.some((nodeId) => !done.has(nodeId)) ||
      partitions.some(
        ({ replicas }) => replicas.filter((nodeId) => !done.has(nodeId)).length >= majority({ replicas }),
      );
    const responses = await awaitQuorum(attempts, (soFar) => (isHidden(soFar) ? 'open' : 'enough'), clock);
    if (isHidden(responses)) {
      const unresponsive = holders.filter((nodeId) => !responses.done.has(nodeId));
      throw new CairnError(
        'unavailable',
        `cannot check the references to these blobs: no response from ${unresponsive.join(', ')}`,
      );
    }
    return holders.flatMap((nodeId) => responses.done.get(nodeId) ?? []);
  }
}
