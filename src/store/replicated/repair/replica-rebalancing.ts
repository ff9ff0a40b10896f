// Rebalancing in a cluster that keeps copies. Blobs move towards an even distribution by themselves; an operator who starts it says how
// fast, and sees how far it is. This stands in the metadata, so that every node knows it, and no restart ends it. The rate
// ends with its rebalance.

import type { Clock } from '../../../base/clock.js';
import type { RebalanceInfo, RebalanceStrategy } from '../../../cluster/cluster.js';
import type { Rebalancing } from '../../../cluster/rebalancing.js';
import type { FollowedRows } from '../../../meta/followed-rows.js';
import { decodeJsonRow, encodeJsonRow } from '../../../meta/json-row.js';
import { textKey, unchanged } from '../../../meta/keys.js';
import type { KvStore, Operation } from '../../../meta/kv.js';

export interface RebalancingCopiesDeps {
  readonly kv: Pick<KvStore, 'txn'>;
  /** Those under `cluster/`. */
  readonly rows: Pick<FollowedRows, 'get'>;
  readonly clock: Pick<Clock, 'now'>;
  /** Copies of groups that nodes have yet to fetch. */
  countMoves(): number;
  /** Whether a node has yet to hand off a partition, also one whose drain waits. */
  isHandingOff(): boolean;
  /** Blobs in a group, on average. */
  blobsPerGroup(): Promise<number>;
}

interface RebalanceRow {
  /** Milliseconds of Unix time. */
  readonly startedAt: number;
  /** Copies of groups that were to be moved then. */
  readonly moves: number;
  readonly blobsPerGroup: number;
  readonly bytesPerSecond?: number | undefined;
}

const rebalanceKey = 'cluster/rebalance';

export class ReplicaRebalancing implements Rebalancing {
  readonly #deps: RebalancingCopiesDeps;

  constructor(deps: RebalancingCopiesDeps) {
    this.#deps = deps;
  }

  /** What all nodes together may move in a second; undefined for no limit. */
  get bytesPerSecond(): number | undefined {
    return this.#row()?.bytesPerSecond;
  }

  async start(_strategy: RebalanceStrategy, bytesPerSecond: number | undefined): Promise<RebalanceInfo> {
    const { kv, clock, countMoves } = this.#deps;
    const blobsPerGroup = await this.#deps.blobsPerGroup();
    const row: RebalanceRow = { startedAt: clock.now(), moves: countMoves(), blobsPerGroup, bytesPerSecond };
    await kv.txn({ success: [put(this.#isDone() ? completed(row) : row)] });
    return this.#infoOf(row);
  }

  /** Removes the rate once the rebalance is done. To be called regularly by one node. */
  async endIfDone(): Promise<void> {
    const { kv, rows } = this.#deps;
    const row = this.#row();
    if (row?.bytesPerSecond === undefined || !this.#isDone()) return;
    await kv.txn({
      compares: [unchanged(textKey(rebalanceKey), rows.get(rebalanceKey))],
      success: [put(completed(row))],
    });
  }

  #isDone(): boolean {
    return !this.#deps.isHandingOff() && this.#deps.countMoves() === 0;
  }

  info(): RebalanceInfo {
    return this.#infoOf(this.#row());
  }

  #infoOf(row: RebalanceRow | undefined): RebalanceInfo {
    const { clock, countMoves } = this.#deps;
    if (row === undefined) {
      const nothing = { migratedChunks: 0, totalChunks: 0, startedAt: undefined, estimatedCompletion: undefined };
      return { state: this.#isDone() ? 'idle' : 'running', ...nothing };
    }
    const { startedAt, blobsPerGroup } = row;
    const left = countMoves();
    // Nodes that came or went since may have added some.
    const moves = Math.max(row.moves, left);
    const done = moves - left;
    const now = clock.now();
    const isKnown = done > 0 && left > 0;
    return {
      state: left === 0 && !this.#deps.isHandingOff() ? 'completed' : 'running',
      migratedChunks: Math.round(done * blobsPerGroup),
      totalChunks: Math.round(moves * blobsPerGroup),
      startedAt,
      estimatedCompletion: isKnown ? now + ((now - startedAt) * left) / done : undefined,
    };
  }

  #row(): RebalanceRow | undefined {
    const row = this.#deps.rows.get(rebalanceKey);
    return row && (decodeJsonRow(row.value) as RebalanceRow);
  }
}

function completed(row: RebalanceRow): RebalanceRow {
  return { ...row, bytesPerSecond: undefined };
}

function put(row: RebalanceRow): Operation {
  return { kind: 'put', key: textKey(rebalanceKey), value: encodeJsonRow({ version: 1, ...row }) };
}
