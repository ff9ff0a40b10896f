// Who belongs to a Raft group, as operators see and change it.

import { CairnError } from '../../base/errors.js';
import { copiesVersion, type Group, type Member } from './group.js';
import type { RaftNode } from './raft-node.js';

export interface MemberInfo extends Member {
  /** False for a learner: a data node, or one that has yet to catch up. */
  readonly isVoter: boolean;
}

export interface Members {
  list(): Promise<readonly MemberInfo[]>;
  /** Removes a member for good. Throws `not_found` if no member has this name. Resolves with the members that are left. */
  remove(name: string): Promise<readonly MemberInfo[]>;
  /** Hands leadership over. Throws `failed_precondition` if this node does not lead, or the named member has no vote. */
  transferLeadership(name: string): Promise<void>;
  /**
   * Has the group refuse servers, for good, of releases that know nothing of copies. `failed_precondition` names members that are
   * of such a release, `unavailable` those that have not been heard of.
   */
  requireReplicas(): Promise<void>;
}

export function membersOf(node: RaftNode): Members {
  const find = (name: string) => {
    const member = node.group?.members.find((each) => each.name === name);
    if (member !== undefined) return member;
    const subject = { kind: 'node', id: name } as const;
    throw new CairnError('not_found', `no member of the group is called ${JSON.stringify(name)}`, { subject });
  };
  return {
    list: async () => listed(node.group),
    async remove(name) {
      // Release 0.2.0 admitted a second member of a name. The one that lags most has no node behind it.
      const namesakes = node.group?.members.filter((each) => each.name === name && each.id !== node.self.id) ?? [];
      const progress = namesakes.length > 1 ? await node.progress() : [];
      const matchOf = ({ id }: Member) => progress.find((each) => each.id === id)?.matchIndex ?? 0;
      const member = namesakes.sort((a, b) => matchOf(a) - matchOf(b))[0] ?? find(name);
      return listed(await node.changeMembers([{ kind: 'remove', member }]));
    },
    async transferLeadership(name) {
      if (node.transferLeadership(find(name).id)) return;
      throw new CairnError('failed_precondition', 'only the leader hands over, and only to a voter');
    },
    requireReplicas: () => node.raiseVersion(copiesVersion),
  };
}

function listed(group: Group | undefined): MemberInfo[] {
  return (group?.members ?? []).map((member) => ({
    ...member,
    isVoter: group!.configuration.voters.includes(member.id),
  }));
}
