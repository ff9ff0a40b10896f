// Rebalancing moves blobs until all nodes are equally full.

import type { Clock } from '../base/clock.js';
import type { RebalanceInfo, RebalanceStrategy } from './cluster.js';

export interface Rebalancing {
  /** `maxBytesPerSecond` limits the transfer rate. */
  start(strategy: RebalanceStrategy, maxBytesPerSecond: number | undefined): Promise<RebalanceInfo>;
  info(): RebalanceInfo;
}

/** Rebalancing without replication: there is nothing to move, so it completes immediately. */
export class NothingToMove implements Rebalancing {
  #info: RebalanceInfo = {
    state: 'idle',
    migratedChunks: 0,
    totalChunks: 0,
    startedAt: undefined,
    estimatedCompletion: undefined,
  };

  constructor(private readonly clock: Pick<Clock, 'now'>) {}

  async start(): Promise<RebalanceInfo> {
    const now = this.clock.now();
    this.#info = { ...this.#info, state: 'completed', startedAt: now, estimatedCompletion: now };
    return this.#info;
  }

  info(): RebalanceInfo {
    return this.#info;
  }
}
