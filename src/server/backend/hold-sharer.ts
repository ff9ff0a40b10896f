// Extends a client's hold on this node to other nodes, as far as they respond in time.

import { resultWithin } from '../../base/async/result-within.js';
import type { Clock } from '../../base/clock.js';
import type { AgentClient } from '../../client/services/agent-client.js';

/** Concurrent cluster-wide holds. Each keeps a call open to every other node, and those calls are limited. */
const holdsSharedCountMax = 64;
/** How long a new hold waits for all nodes to acknowledge it. */
const holdSharedMillisecondsMax = 1000;

/** Returns a function that shares one hold, and resolves to the function that ends it. */
export function holdSharer(clock: Clock, agents: () => readonly AgentClient[]): () => Promise<() => void> {
  let sharedHoldsCount = 0;
  return async () => {
    // Without a shared hold, a client that continues on another node may have to upload a blob again.
    if (sharedHoldsCount === holdsSharedCountMax) return () => {};
    sharedHoldsCount++;
    const ended = new AbortController();
    // Failures are ignored: a client cannot write through a node that does not respond.
    const sharing = Promise.allSettled(agents().map((agent) => agent.shareHold(ended.signal)));
    await resultWithin(clock, holdSharedMillisecondsMax, sharing);
    return () => {
      sharedHoldsCount--;
      ended.abort();
    };
  };
}
