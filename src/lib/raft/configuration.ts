// Who belongs to the group. While a change of several voters is under way, the configuration is joint: `outgoing` holds
// the voters from before, and every decision needs a majority of both lists. All lists are sorted, without repetitions.
// A node is in `learnersNext` while it still votes in `outgoing` and becomes a learner at the end of the change.

import type { NodeId } from './node-id.js';

export interface Configuration {
  readonly voters: readonly NodeId[];
  /** The voters from before; empty unless joint. */
  readonly outgoing: readonly NodeId[];
  /** Learners receive the log and have no vote. */
  readonly learners: readonly NodeId[];
  readonly learnersNext: readonly NodeId[];
}

export const emptyConfiguration: Configuration = { voters: [], outgoing: [], learners: [], learnersNext: [] };

/** A group of these voters. */
export function votersOnly(voters: readonly NodeId[]): Configuration {
  return { ...emptyConfiguration, voters: [...new Set(voters)].sort((a, b) => a - b) };
}

export function isJoint(configuration: Configuration): boolean {
  return configuration.outgoing.length > 0;
}

export function isVoter(configuration: Configuration, id: NodeId): boolean {
  return configuration.voters.includes(id) || configuration.outgoing.includes(id);
}

/** Everyone who takes part, each once. */
export function membersOf(configuration: Configuration): NodeId[] {
  const { voters, outgoing, learners, learnersNext } = configuration;
  return [...new Set([...voters, ...outgoing, ...learners, ...learnersNext])].sort((a, b) => a - b);
}
