// How a node comes into its group: it founds one with others, or finds the one that it is to join and asks to be taken in.

import { sleep } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { joiningGroup } from '../../lib/raft/recovery.js';
import type { Founders } from './bootstrap.js';
import { type Group, type Member, refuseNamesake, refuseNewer } from './group.js';
import type { Founding } from './kv-state-machine.js';
import { askForChange, findGroup, meetFounders, type PeerWay } from './peer-calls.js';
import type { MemberRequest } from './peer-service.js';

export interface NewcomerOptions {
  /** The name that the operator gives the node. The node keeps it. */
  readonly name: string;
  /** The nodes that found a group together, including this one. */
  readonly founders: readonly { readonly name: string; readonly address: string }[];
  /** Addresses of members of a group to join instead. */
  readonly join: readonly string[];
  /** False for a node that learns everything, and leaves the votes to others. */
  readonly votes: boolean;
}

export interface Newcomer {
  readonly options: NewcomerOptions;
  /** See `RaftNodeParts`. */
  readonly metadata: string | undefined;
  readonly way: PeerWay;
  readonly founders: Founders;
  /** The newest version of entries that this node understands. */
  readonly versionMax: number;
}

/** Resolves when it is known which group the node belongs to. Without an answer of the others it waits. */
export async function findPlace({ options, metadata, way, founders, versionMax }: Newcomer): Promise<Founding> {
  if (!options.votes && options.join.length === 0 && options.founders.length < 2) {
    throw new CairnError(
      'failed_precondition',
      `${options.name} is no master, so it needs others that are: name one of them with --join`,
    );
  }
  if (options.join.length === 0) {
    const group = await meetFounders(way, founders, options.founders);
    if (group !== undefined) return { group, metadata };
  } else if (metadata !== undefined) {
    throw new CairnError(
      'failed_precondition',
      `${metadata} has metadata from before, which a node that joins cannot bring along: let it join with an empty directory`,
    );
  }
  let found = await findGroup(way, founders, doorsOf(options));
  if (found.members.some(({ name, id }) => name === way.self.name && id !== way.self.id)) {
    // The member that has responded may not have applied a removal yet.
    await sleep(way.clock, limits.raftSilentPeerMilliseconds, way.signal);
    found = await findGroup(way, founders, doorsOf(options));
  }
  const { groupId, clusterVersion, members } = found;
  refuseNamesake(members, way.self);
  refuseNewer({ clusterVersion }, options.name, versionMax);
  return { group: { ...joiningGroup, members: [], groupId } };
}

/** Addresses of nodes that this one may join. */
function doorsOf({ join, founders, name }: NewcomerOptions): readonly string[] {
  return join.length > 0 ? join : founders.filter((founder) => founder.name !== name).map(({ address }) => address);
}

export interface EnteringDeps {
  /** As this node has it. */
  group(): Group;
  /** Told who the members are, before the group's own state is here. */
  met(members: readonly Member[]): void;
  onRefused(error: unknown): void;
}

/** Asks to be taken in until the group has done so. */
export async function askToEnter(
  { options, way, founders, versionMax }: Newcomer,
  { group, met, onRefused }: EnteringDeps,
): Promise<void> {
  const doors = doorsOf(options);
  while (!way.signal.aborted && group().configuration.voters.length === 0) {
    try {
      const { members } = await findGroup(way, founders, doors);
      met(members);
      await askForChange(way, doors, group().groupId, [{ kind: 'learner', member: way.self, versionMax }]);
    } catch (error) {
      onRefused(error);
    }
    await sleep(way.clock, limits.raftJoinMilliseconds);
  }
}

/**
 * Asks to become what this node is to be: a voter, which the leader refuses until the node has caught up, or a learner, which the group
 * refuses to its last voter.
 */
export async function settleVote(
  { options, way, versionMax }: Newcomer,
  group: () => Group,
  change: (changes: readonly MemberRequest[]) => Promise<unknown>,
): Promise<void> {
  const kind = options.votes ? 'voter' : 'learner';
  const { self, signal, clock } = way;
  while (!signal.aborted) {
    const { voters, learners } = group().configuration;
    if ((options.votes ? voters : learners).includes(self.id)) return;
    if ((options.votes ? learners : voters).includes(self.id)) {
      await change([{ kind, member: self, versionMax }]).catch(() => {});
    }
    await sleep(clock, limits.raftJoinMilliseconds);
  }
}
