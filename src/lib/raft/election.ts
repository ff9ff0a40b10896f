// Leader election with PreVote: a node first checks that it could win, so that a partitioned node rejoins without
// raising the term. A node that hears from a leader does not vote, which CheckQuorum relies on. A candidate requests
// votes, and counts its own, only once its vote and log are durable.

import { membersOf } from './configuration.js';
import { becomeLeader } from './leader.js';
import type { VoteRequest, VoteResponse } from './message.js';
import { type NodeId, noNode } from './node-id.js';
import { quorumVote } from './quorum.js';
import type { CandidateRole, RaftState } from './raft-state.js';

export type CampaignKind = 'pre-vote' | 'vote' | 'transfer';

/** Starts an election, if this node is eligible. */
export function campaign(state: RaftState, kind: CampaignKind): void {
  if (kind === 'pre-vote') state.restartElectionTimer();
  else state.restartVoteTimer();
  // The leader is forgotten even if this node may not stand for election.
  if (state.role.name !== 'leader') state.leader = noNode;
  if (state.role.name === 'leader' || !state.isVoter || state.isDiskStalled || hasUnappliedConfig(state)) return;
  const candidate: CandidateRole = { name: 'candidate', pre: kind === 'pre-vote', votes: new Map() };
  state.role = candidate;
  if (!candidate.pre) state.setTerm(state.term + 1, state.id);
  const term = candidate.pre ? state.term + 1 : state.term;
  const { lastIndex, lastTerm } = state.log;
  const { pre } = candidate;
  const transfer = kind === 'transfer';
  const request = { type: 'vote', term, pre, transfer, lastIndex, lastTerm, ...committed(state) } as const;
  for (const to of membersOf(state.configuration)) {
    if (to === state.id) continue;
    if (pre) state.send({ ...request, to });
    else state.sendWhenDurable({ ...request, to });
  }
  if (pre) countVote(state, candidate, state.id, true);
  else state.sendWhenDurable({ type: 'vote-response', to: state.id, pre, granted: true, ...committed(state) });
}

function committed({ log }: RaftState): { readonly commit: number; readonly commitTerm: number } {
  return { commit: log.commit, commitTerm: log.termAt(log.commit)! };
}

/**
 * Adopts the commit index from a vote message: what is committed stays committed, whichever node reports it. A
 * candidate that learns of a committed configuration change applies it before it campaigns again. Otherwise the only
 * node that could win might never learn that it is a voter (etcd #12359).
 */
function learnCommit(state: RaftState, { commit, commitTerm }: VoteRequest | VoteResponse): void {
  // A leader advances its commit index only by counting its own quorum.
  if (state.role.name === 'leader') return;
  if (commit <= state.log.commit || !state.log.matches(commit, commitTerm)) return;
  state.log.commitTo(commit);
  if (state.role.name === 'candidate' && hasUnappliedConfig(state)) state.becomeFollower(state.term, noNode);
}

/**
 * A committed configuration change takes effect when applied; until then this node does not know whose votes count. A
 * snapshot that is being installed may contain such a change.
 */
function hasUnappliedConfig({ log }: RaftState): boolean {
  if (log.applied < log.baseIndex) return true;
  for (let index = log.applied + 1; index <= log.commit; index++) {
    if (log.entryAt(index)!.kind === 'config') return true;
  }
  return false;
}

export function tickElection(state: RaftState): void {
  if (++state.electionElapsed >= state.electionTimeout) campaign(state, 'pre-vote');
}

/** Whether this node heard from a leader so recently that it must not help to elect another. */
export function hasLeaderLease(state: RaftState): boolean {
  return state.leader !== noNode && state.electionElapsed < state.options.electionTicks;
}

/** Handles a vote request of this term, or a pre-vote of a later one. Learners vote: they may be voters by now. */
export function handleVoteRequest(state: RaftState, request: VoteRequest): void {
  const { from, term, pre } = request;
  learnCommit(state, request);
  const isFree = state.vote === from || (state.vote === noNode && state.leader === noNode);
  const mayVote = isFree || (pre && term > state.term);
  const granted = mayVote && state.log.isUpToDate(request.lastIndex, request.lastTerm);
  if (pre) {
    // A pre-vote is not binding. A grant echoes the candidate's term; a rejection carries this node's.
    const responseTerm = granted ? term : state.term;
    state.send({ type: 'vote-response', to: from, term: responseTerm, pre, granted, ...committed(state) });
    return;
  }
  if (granted) {
    state.electionElapsed = 0;
    state.setVote(from);
  }
  state.sendWhenDurable({ type: 'vote-response', to: from, pre, granted, ...committed(state) });
}

/** Rejects a pre-vote request of an older term, so that the candidate learns the newer one. */
export function refuseVote(state: RaftState, to: NodeId): void {
  state.send({ type: 'vote-response', to, pre: true, granted: false, ...committed(state) });
}

/** Handles a vote or pre-vote response. */
export function handleVoteResponse(state: RaftState, response: VoteResponse): void {
  learnCommit(state, response);
  const { role } = state;
  if (role.name !== 'candidate' || role.pre !== response.pre) return;
  countVote(state, role, response.from, response.granted);
}

function countVote(state: RaftState, candidate: CandidateRole, from: NodeId, granted: boolean): void {
  if (!candidate.votes.has(from)) candidate.votes.set(from, granted);
  const result = quorumVote(state.configuration, (id) => candidate.votes.get(id));
  if (result === 'lost') {
    state.becomeFollower(state.term, noNode);
    if (!candidate.pre) state.restartVoteTimer();
  } else if (result === 'won' && candidate.pre) campaign(state, 'vote');
  else if (result === 'won') becomeLeader(state);
}
