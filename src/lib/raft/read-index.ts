// ReadIndex: linearizable reads without a log write. A read may be served once everything committed at its start is
// applied, provided that this node was still the leader then, which one round of heartbeats to a quorum confirms. Reads
// that arrive during a round share the next one. A new leader does not know the commit index until it has committed an
// entry of its own term, so reads wait for that.

import type { NodeId } from './node-id.js';
import { quorumIndex, quorumVote } from './quorum.js';
import type { LeaderRole, RaftState } from './raft-state.js';

/** Takes a read from this node or a follower. It needs no round if the two are a quorum. */
export function requestRead(state: RaftState, leader: LeaderRole, from: NodeId, context: number): void {
  const read = { from, context };
  // A follower's request shows that it was still in this term after the read began, as a response to a heartbeat would.
  const isConfirmed = quorumVote(state.configuration, (id) => id === state.id || id === from) === 'won';
  if (isConfirmed && state.log.termAt(state.log.commit) === state.term) {
    state.respondToRead(read, state.log.commit);
    return;
  }
  const waiting = leader.waitingReads.length + (leader.round?.reads.length ?? 0);
  if (waiting >= state.options.limits.waitingReadsMax) {
    state.respondToRead(read, undefined);
    return;
  }
  leader.waitingReads.push(read);
  beginRound(state, leader);
}

/** Starts a round for the waiting reads, if none is in flight and the leader has committed in its term. */
export function beginRound(state: RaftState, leader: LeaderRole): void {
  if (leader.round !== undefined || leader.waitingReads.length === 0) return;
  if (state.log.termAt(state.log.commit) !== state.term) return;
  leader.round = { number: ++leader.roundsBegun, index: state.log.commit, reads: leader.waitingReads };
  leader.waitingReads = [];
  leader.progress.get(state.id)!.round = leader.round.number;
  sendHeartbeats(state, leader);
  finishRound(state, leader);
}

/** Completes the reads of the current round once a quorum has confirmed it, and starts the next. */
export function finishRound(state: RaftState, leader: LeaderRole): void {
  const { round } = leader;
  if (round === undefined) return;
  if (quorumIndex(state.configuration, (id) => leader.progress.get(id)?.round ?? 0) < round.number) return;
  leader.round = undefined;
  for (const read of round.reads) state.respondToRead(read, round.index);
  beginRound(state, leader);
}

export function sendHeartbeats(state: RaftState, leader: LeaderRole): void {
  for (const [to, { match }] of leader.progress) {
    if (to === state.id) continue;
    // A heartbeat commits no more than the member is known to hold.
    const commit = Math.min(match, state.log.commit);
    state.send({ type: 'heartbeat', to, commit, round: leader.round?.number ?? 0 });
  }
}
