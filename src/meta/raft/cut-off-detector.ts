// Detects that a node may be missing the group's changes, so that its caches and watches stop trusting its state. It
// also detects that no leader is to be expected soon, so that requests need not wait for one.

import { Listeners } from '../../base/async/listeners.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import { noNode } from '../../lib/raft/node-id.js';
import type { RaftStatus } from '../../lib/raft/raft-core.js';

/** Ticks without a leader after which a node is cut off. Longer than an election. */
const raftCutOffTicks = 60;
/** A node whose log accepts no writes applies no changes. After this many ticks it counts as having no leader. */
const raftStalledTicks = 240;

export class CutOffDetector {
  readonly #listeners = new Listeners();
  #leaderlessTicks = 0;
  #stalledTicks = 0;
  #isPermanent = false;

  /** Calls back each time the node becomes cut off, and immediately if it is. Returns an unsubscribe function. */
  listen(listener: () => void): () => void {
    if (this.#leaderlessTicks >= raftCutOffTicks || this.#isPermanent) listener();
    return this.#listeners.add(listener);
  }

  /** Whether the node has been without a leader for as long as a request would wait. A shorter outage costs no request. */
  get isIsolated(): boolean {
    return this.#leaderlessTicks >= metadataLimits.raftRequestTicks;
  }

  tick({ leader, isDiskStalled }: Pick<RaftStatus, 'leader' | 'isDiskStalled'>): void {
    this.#stalledTicks = isDiskStalled ? this.#stalledTicks + 1 : 0;
    const isLeaderless = leader === noNode || this.#stalledTicks >= raftStalledTicks;
    this.#leaderlessTicks = isLeaderless ? this.#leaderlessTicks + 1 : 0;
    if (this.#leaderlessTicks === raftCutOffTicks) this.#listeners.emit();
  }

  cutOffPermanently(): void {
    this.#isPermanent = true;
    this.#listeners.emit();
  }
}
