// The operator's view of rebalancing in a replicated cluster. Blobs move towards an even distribution automatically;
// starting a rebalance only sets a rate limit and a baseline for progress. Both are stored in the metadata, so they
// apply on every node and survive restarts. The rate limit ends when the rebalance completes.

import type { Clock } from '../../../base/clock.js';
import type { RebalanceInfo, RebalanceStrategy } from '../../../cluster/cluster.js';
import type { Rebalancing } from '../../../cluster/rebalancing.js';
import type { FollowedRows } from '../../../meta/followed-rows.js';
import { decodeJsonRow, encodeJsonRow } from '../../../meta/json-row.js';
import { textKey, unchanged } from '../../../meta/keys.js';
import type { KvStore, Operation } from '../../../meta/kv.js';

export interface ReplicaRebalancingDeps {
  readonly kv: Pick<KvStore, 'txn'>;
  /** The rows under `cluster/`. */
  readonly rows: Pick<FollowedRows, 'get'>;
  readonly clock: Pick<Clock, 'now'>;
  countMoves(): number;
  /** Whether any partition still has a draining replica, or a leaving node that is online. */
  isHandingOff(): boolean;
  blobsPerGroup(): Promise<number>;
}

interface RebalanceRow {
  /** Milliseconds of Unix time. */
  readonly startedAt: number;
  /** The number of backfills that were needed at the start. */
  readonly moves: number;
  readonly blobsPerGroup: number;
  readonly bytesPerSecond?: number | undefined;
}

const rebalanceKey = 'cluster/rebalance';

export class ReplicaRebalancing implements Rebalancing {
  constructor(private readonly deps: ReplicaRebalancingDeps) {}

  /** The rate limit for the whole cluster; undefined for none. */
  get bytesPerSecond(): number | undefined {
    return this.#row()?.bytesPerSecond;
  }

  async start(_strategy: RebalanceStrategy, bytesPerSecond: number | undefined): Promise<RebalanceInfo> {
    const { kv, clock, countMoves } = this.deps;
    const blobsPerGroup = await this.deps.blobsPerGroup();
    const row: RebalanceRow = { startedAt: clock.now(), moves: countMoves(), blobsPerGroup, bytesPerSecond };
    await kv.txn({ success: [put(this.#isDone() ? completed(row) : row)] });
    return this.#infoOf(row);
  }

  /** Removes the rate limit once the rebalance is complete. One node must call this regularly. */
  async endIfDone(): Promise<void> {
    const { kv, rows } = this.deps;
    const row = this.#row();
    if (row?.bytesPerSecond === undefined || !this.#isDone()) return;
    await kv.txn({
      compares: [unchanged(textKey(rebalanceKey), rows.get(rebalanceKey))],
      success: [put(completed(row))],
    });
  }

  #isDone(): boolean {
    return !this.deps.isHandingOff() && this.deps.countMoves() === 0;
  }

  info(): RebalanceInfo {
    return this.#infoOf(this.#row());
  }

  #infoOf(row: RebalanceRow | undefined): RebalanceInfo {
    const { clock, countMoves } = this.deps;
    if (row === undefined) {
      const nothing = { migratedChunks: 0, totalChunks: 0, startedAt: undefined, estimatedCompletion: undefined };
      return { state: this.#isDone() ? 'idle' : 'running', ...nothing };
    }
    const { startedAt, blobsPerGroup } = row;
    const left = countMoves();
    // Nodes that have joined or left since the start may have added moves.
    const moves = Math.max(row.moves, left);
    const done = moves - left;
    const now = clock.now();
    const isKnown = done > 0 && left > 0;
    return {
      state: left === 0 && !this.deps.isHandingOff() ? 'completed' : 'running',
      migratedChunks: Math.round(done * blobsPerGroup),
      totalChunks: Math.round(moves * blobsPerGroup),
      startedAt,
      estimatedCompletion: isKnown ? now + ((now - startedAt) * left) / done : undefined,
    };
  }

  #row(): RebalanceRow | undefined {
    const row = this.deps.rows.get(rebalanceKey);
    return row && (decodeJsonRow(row.value) as RebalanceRow);
  }
}

function completed(row: RebalanceRow): RebalanceRow {
  return { ...row, bytesPerSecond: undefined };
}

function put(row: RebalanceRow): Operation {
  return { kind: 'put', key: textKey(rebalanceKey), value: encodeJsonRow({ version: 1, ...row }) };
}
