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
  readonly #clock: Pick<Clock, 'now'>;
  #info: RebalanceInfo = {
    state: 'idle',
    migratedChunks: 0,
    totalChunks: 0,
    startedAt: undefined,
    estimatedCompletion: undefined,
  };

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  async start(): Promise<RebalanceInfo> {
    const now = this.#clock.now();
    this.#info = { ...this.#info, state: 'completed', startedAt: now, estimatedCompletion: now };
    return this.#info;
  }

  info(): RebalanceInfo {
    return this.#info;
  }
}
