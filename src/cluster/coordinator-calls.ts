// The coordinator's interface to other nodes. `server/` implements it over RPC; simulations call it directly.

import type { NodeReport, NodeStats } from './heartbeats.js';

/** A call fails with `unavailable` unless the callee is the coordinator of the given term. */
export interface CoordinatorCalls {
  /** Returns the number of milliseconds until the next heartbeat is due. */
  heartbeat(term: number, nodeId: string, stats: NodeStats): Promise<number>;
  reports(term: number): Promise<readonly NodeReport[]>;
}
