// Stale marks record which nodes have missed a write or a delete in which partitions. A mark is a metadata row. It is
// written before the operation is acknowledged, and removed when the node has backfilled the partition. Marks are per
// partition, not per blob, so their number is bounded however long a node is offline.
//
// A backfill writes its own id into the mark. A writer that misses the node meanwhile resets the mark, so the
// backfill's final compare-and-swap fails and the backfill starts again.

import { Batcher } from '../../../base/async/batcher.js';
import { untilTrue } from '../../../base/async/until-true.js';
import type { Clock } from '../../../base/clock.js';
import { clusterLimits } from '../../../base/limits/cluster.js';
import { metadataLimits } from '../../../base/limits/metadata.js';
import type { FollowedRows } from '../../../meta/followed-rows.js';
import { textKey } from '../../../meta/keys.js';
import type { Compare, KvStore } from '../../../meta/kv.js';
import { isUnreachable } from '../peers/node-stores.js';
import type { ClusterMap } from './cluster-map.js';
import { encodeOutcome, movedKey } from './move-reports.js';
import { decodePlacement, placementKey } from './placement.js';

export interface PartitionReplica {
  readonly nodeId: string;
  readonly partition: number;
}

export interface StaleMarksDeps {
  readonly kv: Pick<KvStore, 'txn'>;
  readonly map: Pick<ClusterMap, 'self' | 'placementRevision' | 'isStale' | 'onChange'>;
  readonly clock: Pick<Clock, 'after'>;
}

export const staleMarksPrefix = 'cluster/behind/';

/** The value of a mark that no backfill has claimed. */
export const unclaimedMark: Uint8Array = new Uint8Array(0);

export class StaleMarks {
  readonly #kv: Pick<KvStore, 'txn'>;
  readonly #map: StaleMarksDeps['map'];
  readonly #clock: Pick<Clock, 'after'>;
  /** Marks that arrive during a write form the next batch, and fail with it. */
  readonly #batcher = new Batcher<() => readonly PartitionReplica[], void>({
    select: (queue) => queue,
    run: async (batch) => {
      await this.#writeAll(batch.map(({ request }) => request));
      for (const { resolve } of batch) resolve();
    },
  });

  constructor({ kv, map, clock }: StaleMarksDeps) {
    this.#kv = kv;
    this.#map = map;
    this.#clock = clock;
  }

  /** Resolves when the marks are durable. `missed` lists the replicas, and runs again if the placement changes. */
  async mark(missed: () => readonly PartitionReplica[]): Promise<void> {
    if (missed().length > 0) await this.#batcher.add(missed);
  }

  async #writeAll(waiting: readonly (() => readonly PartitionReplica[])[]): Promise<void> {
    for (let isDone = false; !isDone;) {
      const { placementRevision } = this.#map;
      const replicas = waiting.flatMap((missed) => missed());
      const keys = [...new Set(replicas.map(staleMarkKey))].map(textKey);
      isDone = true;
      // One compare is reserved for the placement.
      const countMax = metadataLimits.kvOperationsCountMax - 1;
      for (let at = 0; at < keys.length && isDone; at += countMax) {
        const write = () => this.#write(keys.slice(at, at + countMax), placementRevision);
        // Retry once: the unresponsive replica may also have been the metadata's leader.
        isDone = await write().catch((error: unknown) => {
          if (!isUnreachable(error)) throw error;
          return write();
        });
      }
      // Until its map has its own marks, this node would take its replica's lack of a blob for the cluster's.
      const own = replicas.filter(({ nodeId }) => nodeId === this.#map.self);
      if (isDone)
        await this.#untilMap(() => own.every(({ nodeId, partition }) => this.#map.isStale(nodeId, partition)));
      else await this.#untilMap(() => this.#map.placementRevision !== placementRevision);
    }
  }

  async #untilMap(isTrue: () => boolean): Promise<void> {
    const onChange = (listener: () => void) => this.#map.onChange(listener);
    await untilTrue(isTrue, onChange, this.#clock, clusterLimits.placementLagMilliseconds);
  }

  /** Returns false if the placement has changed. */
  async #write(keys: readonly Uint8Array[], placementRevision: number): Promise<boolean> {
    const isPlaced: Compare = { key: textKey(placementKey), target: 'revision', is: '=', value: placementRevision };
    const isMarked = (key: Uint8Array): Compare => ({ key, target: 'value', is: '=', value: unclaimedMark });
    // Usually the marks exist already, and nothing has to be written.
    const found = await this.#kv.txn({ compares: [isPlaced, ...keys.map(isMarked)], success: [] });
    if (found.succeeded) return true;
    const success = keys.map((key) => ({ kind: 'put', key, value: unclaimedMark }) as const);
    return (await this.#kv.txn({ compares: [isPlaced], success })).succeeded;
  }

  /** The revision since which the replica is stale, or undefined. Reads the metadata, not the local map. */
  async staleSince(missed: PartitionReplica): Promise<number | undefined> {
    const range = { start: textKey(staleMarkKey(missed)) };
    const [found] = (await this.#kv.txn({ success: [{ kind: 'range', range }] })).results;
    return found?.kind === 'range' ? found.items[0]?.createRevision : undefined;
  }

  /** Claims the mark for a backfill with a unique id. */
  async beginBackfill(missed: PartitionReplica, backfillId: string): Promise<void> {
    const key = textKey(staleMarkKey(missed));
    await this.#kv.txn({ success: [{ kind: 'put', key, value: textKey(backfillId) }] });
  }

  /**
   * Removes the mark and, for a joining node, reports the backfill in the same transaction. Returns its revision, or
   * undefined if the node was marked stale again since `beginBackfill`.
   */
  async endBackfill(missed: PartitionReplica, backfillId: string, isJoining: boolean): Promise<number | undefined> {
    const key = textKey(staleMarkKey(missed));
    const report = { kind: 'put', key: textKey(movedKey(missed)), value: encodeOutcome('filled') } as const;
    const { succeeded, revision } = await this.#kv.txn({
      compares: [{ key, target: 'value', is: '=', value: textKey(backfillId) }],
      success: [{ kind: 'delete', range: { start: key } }, ...(isJoining ? [report] : [])],
    });
    return succeeded ? revision : undefined;
  }
}

export function staleMarkKey({ nodeId, partition }: PartitionReplica): string {
  return `${staleMarksPrefix}${nodeId}/${partition}`;
}

/** Returns undefined for another kind of key. */
export function decodeStaleMarkKey(key: Uint8Array): PartitionReplica | undefined {
  const [, nodeId, partition] = /^cluster\/behind\/([^/]+)\/(\d+)$/.exec(Buffer.from(key).toString()) ?? [];
  return nodeId === undefined ? undefined : { nodeId, partition: Number(partition) };
}

/** Counts the stale marks of replicas and joining nodes. Leaving nodes need no backfill, and are not counted. */
export function countStale(rows: Pick<FollowedRows, 'get' | 'under'>): number {
  const row = rows.get(placementKey);
  const partitions = row === undefined ? [] : decodePlacement(row.value).partitions;
  const isKept = ({ nodeId, partition }: PartitionReplica) => {
    const { replicas = [], joining = [] } = partitions[partition] ?? {};
    return replicas.includes(nodeId) || joining.includes(nodeId);
  };
  return [...rows.under(staleMarksPrefix)].flatMap(({ key }) => decodeStaleMarkKey(key) ?? []).filter(isKept).length;
}
