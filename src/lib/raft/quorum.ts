// Quorum arithmetic. A joint configuration needs a majority of both halves. An empty half agrees to everything, so a
// non-joint configuration needs no special case.

import type { Configuration } from './configuration.js';
import type { NodeId } from './node-id.js';

export type VoteResult = 'won' | 'lost' | 'pending';

/** The highest index that a majority has reached; Infinity if there are no voters. `indexOf` returns 0 for "not known". */
export function majorityIndex(voters: readonly NodeId[], indexOf: (id: NodeId) => number): number {
  if (voters.length === 0) return Number.POSITIVE_INFINITY;
  const reached = voters.map(indexOf).sort((a, b) => b - a);
  return reached[Math.floor(voters.length / 2)]!;
}

/** Tallies the votes so far. `voteOf` returns undefined for a voter that has not responded. */
export function majorityVote(voters: readonly NodeId[], voteOf: (id: NodeId) => boolean | undefined): VoteResult {
  if (voters.length === 0) return 'won';
  const needed = Math.floor(voters.length / 2) + 1;
  let granted = 0;
  let refused = 0;
  for (const id of voters) {
    const vote = voteOf(id);
    if (vote === true) granted++;
    else if (vote === false) refused++;
  }
  if (granted >= needed) return 'won';
  return voters.length - refused >= needed ? 'pending' : 'lost';
}

export function quorumIndex(configuration: Configuration, indexOf: (id: NodeId) => number): number {
  return Math.min(majorityIndex(configuration.voters, indexOf), majorityIndex(configuration.outgoing, indexOf));
}

export function quorumVote(configuration: Configuration, voteOf: (id: NodeId) => boolean | undefined): VoteResult {
  const incoming = majorityVote(configuration.voters, voteOf);
  const outgoing = majorityVote(configuration.outgoing, voteOf);
  if (incoming === outgoing) return incoming;
  return incoming === 'lost' || outgoing === 'lost' ? 'lost' : 'pending';
}
