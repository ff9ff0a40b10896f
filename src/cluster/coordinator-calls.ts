// What nodes ask of the steward. `server/` makes calls over the network of it, and tests and simulations call each other.

import type { NodeReport, NodeStats } from './heartbeats.js';

/** The turn says which steward is meant: `unavailable` when the node that is asked is not that one. */
export interface CoordinatorCalls {
  /** Answers how many milliseconds later the next heartbeat is due. */
  heartbeat(turn: number, nodeId: string, stats: NodeStats): Promise<number>;
  reports(turn: number): Promise<readonly NodeReport[]>;
}
