// The operator's interface for listing and changing the members of a Raft group.

import { CairnError } from '../../base/errors.js';
import { type Group, type Member, replicationVersion } from './group.js';
import type { RaftNode } from './raft-node.js';

export interface MemberInfo extends Member {
  /** False for a learner: a data node, or a node that is still catching up. */
  readonly isVoter: boolean;
}

export interface Members {
  list(): Promise<readonly MemberInfo[]>;
  /**
   * Removes a member permanently, and resolves with the remaining ones. Throws `not_found` for an unknown name, and `conflict`
   * if the members are no longer the `expected` ones, which `list` has returned.
   */
  remove(name: string, expected?: readonly Member[]): Promise<readonly MemberInfo[]>;
  /** Throws `failed_precondition` if this node is not the leader, or the named member is not a voter. */
  transferLeadership(name: string): Promise<void>;
  /**
   * Permanently locks out releases that do not support blob replication. Throws `failed_precondition` naming members on
   * such a release, or `unavailable` naming those that have not reported theirs.
   */
  requireReplicas(): Promise<void>;
}

export function membersOf(node: RaftNode): Members {
  const find = (name: string) => {
    const member = node.group?.members.find((each) => each.name === name);
    if (member !== undefined) return member;
    const subject = { kind: 'node', id: name } as const;
    throw new CairnError('not_found', `the group has no member named ${JSON.stringify(name)}`, { subject });
  };
  return {
    list: async () => listed(node.group),
    async remove(name, expected) {
      // Release 0.2.0 allowed duplicate member names. The duplicate that lags most is the one without a live node.
      const duplicates = node.group?.members.filter((each) => each.name === name && each.id !== node.self.id) ?? [];
      const progress = duplicates.length > 1 ? await node.requests.progress() : [];
      const matchOf = ({ id }: Member) => progress.find((each) => each.id === id)?.matchIndex ?? 0;
      const member = duplicates.sort((a, b) => matchOf(a) - matchOf(b))[0] ?? find(name);
      const voters = node.group?.configuration.voters ?? [];
      if (voters.length === 1 && voters[0] === member.id)
        throw new CairnError('invalid_argument', `${name} is the only voter, so it cannot leave the group`);
      return listed(
        await node.requests.changeMembers([{ kind: 'remove', member, expectedIds: expected?.map(({ id }) => id) }]),
      );
    },
    async transferLeadership(name) {
      if (node.requests.transferLeadership(find(name).id)) return;
      const leader = node.group!.members.find(({ id }) => id === node.status().leader)?.name ?? 'no member';
      throw new CairnError(
        'failed_precondition',
        `${leader} leads: leadership can be transferred only by the leader, and only to another voter`,
      );
    },
    requireReplicas: () => node.requests.raiseVersion(replicationVersion),
  };
}

function listed(group: Group | undefined): MemberInfo[] {
  return (group?.members ?? []).map((member) => ({
    ...member,
    isVoter: group!.configuration.voters.includes(member.id),
  }));
}
