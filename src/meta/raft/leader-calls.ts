// Routes leader-only operations: runs them locally if this node leads, and forwards them to the leader otherwise.

import { type Clock, sleep } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import { type NodeId, noNode } from '../../lib/raft/node-id.js';
import type { RaftStatus } from '../../lib/raft/raft-core.js';
import { callPeer, type PeerClient } from './peer-calls.js';
import { noLeader } from './proposal-outcome.js';

/** Delay between the attempts of a call. */
const raftRetryMilliseconds = 20;

export interface LeaderCallsDeps {
  readonly clock: Clock;
  status(): Pick<RaftStatus, 'role' | 'leader'>;
  /** Returns undefined while the node's address is unknown. */
  clientOf(id: NodeId): PeerClient | undefined;
}

export class LeaderCalls {
  /** Forwarded calls in flight, with their target. That leader may hang and have been replaced. */
  readonly #waiting = new Map<AbortController, NodeId>();
  #isClosed = false;

  constructor(private readonly deps: LeaderCallsDeps) {}

  /** Calls `here` on the leader, otherwise `there`. Retries until a deadline if the call cannot have had effect. */
  async call<T>(
    here: () => Promise<T>,
    there: (client: PeerClient, options: { timeoutMs: number; signal: AbortSignal }, leader: NodeId) => Promise<T>,
    isRefused: (response: T) => boolean = () => false,
  ): Promise<T> {
    const { clock, status, clientOf } = this.deps;
    const deadline = clock.monotonic() + metadataLimits.raftCallMillisecondsMax;
    for (;;) {
      const { role, leader } = status();
      const client = clientOf(leader);
      let refusal: CairnError | undefined;
      if (role === 'leader') {
        try {
          return await here();
        } catch (error) {
          if (!(error instanceof CairnError) || error.code !== 'unavailable') throw error;
          refusal = error;
        }
      } else if (client !== undefined) {
        const timeoutMs = Math.max(1, Math.ceil(deadline - clock.monotonic()));
        const called = await this.#forward(leader, (signal) => there(client, { timeoutMs, signal }, leader));
        if (called !== undefined && !isRefused(called.response)) return called.response;
      }
      if (this.#isClosed || clock.monotonic() >= deadline) throw refusal ?? noLeader();
      await sleep(clock, raftRetryMilliseconds);
    }
  }

  async #forward<T>(
    leader: NodeId,
    call: (signal: AbortSignal) => Promise<T>,
  ): Promise<{ readonly response: T } | undefined> {
    if (this.#isClosed) return undefined;
    const ending = new AbortController();
    const { signal } = ending;
    this.#waiting.set(ending, leader);
    try {
      return await callPeer(() => call(signal));
    } catch (error) {
      throw signal.aborted ? signal.reason : error;
    } finally {
      this.#waiting.delete(ending);
    }
  }

  /** Call periodically with the current leader. Aborts calls to former leaders. */
  endOthers(leader: NodeId): void {
    if (leader !== noNode) this.#end((to) => to !== leader, 'the leader changed before it responded');
  }

  close(): void {
    this.#isClosed = true;
    this.#end(() => true, 'this node is shutting down');
  }

  #end(isMeant: (to: NodeId) => boolean, reason: string): void {
    for (const [call, to] of this.#waiting) if (isMeant(to)) call.abort(new CairnError('unavailable', reason));
  }
}
