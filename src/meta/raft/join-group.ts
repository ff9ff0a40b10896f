// How a node enters its Raft group: it bootstraps one with its peers, or finds an existing one and asks to join.

import { sleep } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import { joiningGroup } from '../../lib/raft/recovery.js';
import type { Bootstrap } from './bootstrap.js';
import { type Group, type Member, refuseDuplicateName, refuseNewer } from './group.js';
import type { InitialState } from './kv-state-machine.js';
import { bootstrapGroup, findGroup, type PeerContext, requestChange } from './peer-calls.js';
import type { MemberRequest } from './peer-service.js';

export interface JoinOptions {
  /** The node's name, chosen by the operator. It cannot change later. */
  readonly name: string;
  /** The initial members of a new group, including this node. */
  readonly initialMembers: readonly { readonly name: string; readonly address: string }[];
  /** Addresses of members of an existing group to join instead. */
  readonly join: readonly string[];
  /** False for a node that stays a learner. */
  readonly votes: boolean;
}

export interface JoinContext {
  readonly options: JoinOptions;
  /** See `RaftNodeDeps`. */
  readonly metadata: string | undefined;
  readonly context: PeerContext;
  readonly bootstrap: Bootstrap;
  /** The newest entry version that this node understands. */
  readonly versionMax: number;
}

/** Resolves once the node knows which group it belongs to. Waits indefinitely for the other nodes. */
export async function resolveGroup(join: JoinContext): Promise<InitialState> {
  const { options, metadata, context, bootstrap, versionMax } = join;
  if (!options.votes && options.join.length === 0 && options.initialMembers.length < 2) {
    throw new CairnError(
      'failed_precondition',
      `${options.name} is not a master, so it cannot start a group alone: name a master with --join`,
    );
  }
  if (options.join.length === 0) {
    const group = await bootstrapGroup(context, bootstrap, options.initialMembers);
    if (group !== undefined) return { group, metadata };
  } else if (metadata !== undefined) {
    throw new CairnError(
      'failed_precondition',
      `${metadata} has existing metadata, which a joining node cannot bring into the group: join with an empty directory`,
    );
  }
  let found = await findGroup(context, bootstrap, joinAddressesOf(options));
  if (found.members.some(({ name, id }) => name === context.self.name && id !== context.self.id)) {
    // The member that has responded may not have applied a removal yet.
    await sleep(context.clock, metadataLimits.raftSilentPeerMilliseconds, context.signal);
    found = await findGroup(context, bootstrap, joinAddressesOf(options));
  }
  const { groupId, clusterVersion, members } = found;
  refuseDuplicateName(members, context.self);
  refuseNewer({ clusterVersion }, options.name, versionMax);
  return { group: { ...joiningGroup, members: [], groupId } };
}

/** The addresses through which this node may join. */
function joinAddressesOf({ join, initialMembers, name }: JoinOptions): readonly string[] {
  return join.length > 0 ? join : initialMembers.filter((peer) => peer.name !== name).map(({ address }) => address);
}

export interface RequestJoinDeps {
  /** This node's current view of the group. */
  group(): Group;
  /** Reports the members, before the group's state has been replicated to this node. */
  met(members: readonly Member[]): void;
  onRefused(error: unknown): void;
}

/** Requests to be added as a learner, and retries until this node has received the group's configuration. */
export async function requestJoin(
  { options, context, bootstrap, versionMax }: JoinContext,
  { group, met, onRefused }: RequestJoinDeps,
): Promise<void> {
  const addresses = joinAddressesOf(options);
  while (!context.signal.aborted && group().configuration.voters.length === 0) {
    try {
      const { members } = await findGroup(context, bootstrap, addresses);
      met(members);
      await requestChange(context, addresses, group().groupId, [{ kind: 'learner', member: context.self, versionMax }]);
    } catch (error) {
      onRefused(error);
    }
    await sleep(context.clock, metadataLimits.raftJoinMilliseconds);
  }
}

/** Requests the configured role until granted. The leader will not promote a lagging node or demote the last voter. */
export async function requestRole(
  { options, context, versionMax }: JoinContext,
  group: () => Group,
  change: (changes: readonly MemberRequest[]) => Promise<unknown>,
): Promise<void> {
  const kind = options.votes ? 'voter' : 'learner';
  const { self, signal, clock } = context;
  while (!signal.aborted) {
    const { voters, learners } = group().configuration;
    if ((options.votes ? voters : learners).includes(self.id)) return;
    if ((options.votes ? learners : voters).includes(self.id)) {
      await change([{ kind, member: self, versionMax }]).catch(() => {});
    }
    await sleep(clock, metadataLimits.raftJoinMilliseconds);
  }
}
