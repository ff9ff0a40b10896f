// What only the leader of the group can do: it is done here while this node leads, and passed on to the leader otherwise.

import type { CallOptions } from '@connectrpc/connect';
import { type Clock, sleep } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { type NodeId, nobody } from '../../lib/raft/node-id.js';
import type { RaftStatus } from '../../lib/raft/raft-core.js';
import { callPeer, type PeerClient } from './peer-calls.js';
import { noLeader } from './proposal-outcome.js';

export interface LeaderCallsDeps {
  readonly clock: Clock;
  status(): Pick<RaftStatus, 'role' | 'leader'>;
  /** Undefined while it is not known where the node is. */
  clientOf(id: NodeId): PeerClient | undefined;
}

export class LeaderCalls {
  readonly #deps: LeaderCallsDeps;
  /** Calls that wait for an answer of this leader. It may hang, and the group have another one by now. */
  readonly #waiting = new Map<AbortController, NodeId>();
  #isClosed = false;

  constructor(deps: LeaderCallsDeps) {
    this.#deps = deps;
  }

  /** Calls `here` while this node leads, `there` otherwise. Tries again for a while as long as nothing can have happened. */
  async call<T>(
    here: () => Promise<T>,
    there: (client: PeerClient, options: CallOptions) => Promise<T>,
    isRefused: (answer: T) => boolean = () => false,
  ): Promise<T> {
    const { clock, status, clientOf } = this.#deps;
    const deadline = clock.monotonic() + limits.raftCallMillisecondsMax;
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
        const called = await this.#ask(leader, (signal) => there(client, { timeoutMs, signal }));
        if (called !== undefined && !isRefused(called.answer)) return called.answer;
      }
      if (this.#isClosed || clock.monotonic() >= deadline) throw refusal ?? noLeader();
      await sleep(clock, limits.raftRetryMilliseconds);
    }
  }

  async #ask<T>(
    leader: NodeId,
    call: (signal: AbortSignal) => Promise<T>,
  ): Promise<{ readonly answer: T } | undefined> {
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

  /** To be called now and then with who leads: ends calls to those who did before. */
  endOthers(leader: NodeId): void {
    if (leader !== nobody) this.#end((to) => to !== leader, 'the leader was replaced before it answered');
  }

  close(): void {
    this.#isClosed = true;
    this.#end(() => true, 'this node is being stopped');
  }

  #end(isMeant: (to: NodeId) => boolean, reason: string): void {
    for (const [call, to] of this.#waiting) if (isMeant(to)) call.abort(new CairnError('unavailable', reason));
  }
}
