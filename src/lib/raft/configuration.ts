// The membership of a Raft group. During a change of several voters the configuration is joint: `outgoing` holds the
// old voters, and every decision needs a majority of both sets. A node in `learnersNext` still votes in `outgoing`, and
// becomes a learner when the change ends. All lists are sorted and free of duplicates.

import type { NodeId } from './node-id.js';

export interface Configuration {
  readonly voters: readonly NodeId[];
  /** The old voters; empty unless the configuration is joint. */
  readonly outgoing: readonly NodeId[];
  /** Learners receive the log and have no vote. */
  readonly learners: readonly NodeId[];
  readonly learnersNext: readonly NodeId[];
}

export const emptyConfiguration: Configuration = { voters: [], outgoing: [], learners: [], learnersNext: [] };

export function votersOnly(voters: readonly NodeId[]): Configuration {
  return { ...emptyConfiguration, voters: [...new Set(voters)].sort((a, b) => a - b) };
}

export function isJoint(configuration: Configuration): boolean {
  return configuration.outgoing.length > 0;
}

export function isVoter(configuration: Configuration, id: NodeId): boolean {
  return configuration.voters.includes(id) || configuration.outgoing.includes(id);
}

/** Returns all voters and learners, without duplicates. */
export function membersOf(configuration: Configuration): NodeId[] {
  const { voters, outgoing, learners, learnersNext } = configuration;
  return [...new Set([...voters, ...outgoing, ...learners, ...learnersNext])].sort((a, b) => a - b);
}
