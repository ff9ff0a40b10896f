// The host's view of the Raft group: the core's group state plus the members' names and addresses. Both are part of the
// applied state, and change atomically with the entry that changes them.

import { CairnError } from '../../base/errors.js';
import { decodeConfigChange } from '../../lib/raft/config-change.js';
import { membersOf } from '../../lib/raft/configuration.js';
import type { Entry, GroupState } from '../../lib/raft/entry.js';
import type { NodeId } from '../../lib/raft/node-id.js';
import { groupAfter as coreGroupAfter } from '../../lib/raft/raft-state.js';

export interface Member {
  readonly id: NodeId;
  /** The name that the operator gives the node. */
  readonly name: string;
  /** `HOST:PORT` at which other nodes reach it. */
  readonly address: string;
}

/** The entry version of a group that has never raised it. */
export const firstVersion = 1;

/** From this version, the group's servers may replicate blobs. It locks out release 0.1.0, which would delete them. */
export const replicationVersion = 2;

/** The newest entry version that this release understands. */
export const newestVersion = 2;

export interface Group extends GroupState {
  /** All members, learners included, sorted by id. */
  readonly members: readonly Member[];
  /** Generated at bootstrap. Distinguishes this group's nodes from those of other groups. */
  readonly groupId: string;
}

/** Throws `failed_precondition` if the group writes entries that the node `name` does not understand. */
export function refuseNewer({ clusterVersion }: Pick<Group, 'clusterVersion'>, name: string, versionMax: number): void {
  if (clusterVersion <= versionMax) return;
  throw new CairnError(
    'failed_precondition',
    `the group writes entries of version ${clusterVersion}, but ${name} supports only up to ${versionMax}: upgrade it to a newer release`,
  );
}

/** Encodes the context of a configuration change: the names and addresses of the nodes being added. */
export function encodeMembers(members: readonly Member[]): string {
  return JSON.stringify(members.map(({ id, name, address }) => [id, name, address]));
}

function decodeMembers(context: string): Member[] {
  if (context === '') return [];
  const rows = JSON.parse(context) as [NodeId, string, string][];
  return rows.map(([id, name, address]) => ({ id, name, address }));
}

/** The group after an entry. Every node gets the same result. */
export function groupAfter(group: Group, entry: Entry): Group {
  const { members, groupId } = group;
  const after = { ...coreGroupAfter(group, entry), members, groupId };
  if (entry.kind !== 'config') return after;
  const known = new Map(members.map((member) => [member.id, member]));
  for (const member of decodeMembers(decodeConfigChange(entry.data).context)) known.set(member.id, member);
  return { ...after, members: membersOf(after.configuration).flatMap((id) => known.get(id) ?? []) };
}

/** Throws `already_exists` if another member has the name. Two voters for one node would inflate the quorum. */
export function refuseDuplicateName(members: readonly Member[], { id, name }: Member): void {
  if (!members.some((member) => member.name === name && member.id !== id)) return;
  throw new CairnError(
    'already_exists',
    `the group has a member ${name} with another data directory: check --data and --node-id. ` +
      `If that directory is lost, run \`cairn cluster replace ${name}\` first`,
  );
}
