// Membership changes and cluster version upgrades, as run on the leader.

import { CairnError } from '../../base/errors.js';
import type { NodeId } from '../../lib/raft/node-id.js';
import type { RaftDriver } from '../../lib/raft/raft-driver.js';
import type { KvOutcome } from '../apply-entries.js';
import { encodeMembers, type Group, newestVersion, refuseDuplicateName, refuseNewer } from './group.js';
import type { MemberRequest } from './peer-service.js';
import { noLeader, settled } from './proposal-outcome.js';

/** Entries by which a learner may lag and still be promoted to voter. */
const raftVoterLagMax = 1000;

type Leader = Pick<RaftDriver<KvOutcome, unknown>, 'status' | 'changeMembers' | 'raiseVersion'>;

/** Resolves once the changes are applied. Throws `failed_precondition` if a new voter has not caught up. */
export async function changeMembersAsLeader(
  leader: Leader,
  group: Group,
  changes: readonly MemberRequest[],
): Promise<void> {
  const { commit, peers } = leader.status();
  for (const { kind, member, versionMax = newestVersion, expectedIds = [] } of changes) {
    // The core refuses a change while another is in its log, so the applied members are the ones that this one changes.
    if (expectedIds.length > 0 && expectedIds.join() !== group.members.map(({ id }) => id).join())
      throw new CairnError('conflict', 'another membership change is in progress');
    if (kind === 'update' && !group.members.some(({ id }) => id === member.id)) {
      throw new CairnError('not_found', `${member.name} was removed from the group`);
    }
    if (kind !== 'remove' && !group.members.some(({ id }) => id === member.id))
      refuseDuplicateName(group.members, member);
    if (kind !== 'remove') refuseNewer(group, member.name, versionMax);
    if (kind !== 'voter') continue;
    const match = peers.find(({ id }) => id === member.id)?.match ?? 0;
    if (commit - match > raftVoterLagMax) {
      throw new CairnError(
        'failed_precondition',
        `${member.name} has not caught up: it is at index ${match} of ${commit}`,
      );
    }
  }
  const change = {
    changes: changes.map(({ kind, member }) => ({ type: kind, id: member.id })),
    context: encodeMembers(changes.flatMap(({ kind, member }) => (kind === 'remove' ? [] : [member]))),
  };
  const coming = changes.flatMap(({ kind, versionMax = newestVersion }) => (kind === 'remove' ? [] : [versionMax]));
  await new Promise<KvOutcome>((resolve, reject) =>
    leader.changeMembers(change, Math.min(...coming), settled(resolve, reject)),
  );
}

/** See `RaftRequests.raiseVersion`. */
export async function raiseVersionAsLeader(leader: Leader, group: Group, version: number): Promise<void> {
  if (group.clusterVersion >= version) return;
  const { role, peers } = leader.status();
  if (role !== 'leader') throw noLeader();
  const nameOf = (id: NodeId) => group.members.find((member) => member.id === id)?.name ?? `${id}`;
  const namesOf = (some: typeof peers) => some.map(({ id }) => nameOf(id)).join(', ');
  const older = peers.filter(({ versionMax }) => versionMax > 0 && versionMax < version);
  if (older.length > 0) {
    throw new CairnError('failed_precondition', `upgrade these nodes to a newer release first: ${namesOf(older)}`);
  }
  const unheard = peers.filter(({ versionMax }) => versionMax === 0);
  if (unheard.length > 0) {
    throw new CairnError('unavailable', `these nodes have not reported their release yet: ${namesOf(unheard)}`);
  }
  await new Promise<KvOutcome>((resolve, reject) => leader.raiseVersion(version, settled(resolve, reject)));
}
