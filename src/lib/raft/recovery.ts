// Where a node begins. The disk holds two things that are not written in one step: the log,
// and the applied state, which contains the group's state. The log may be behind in one case
// only: the machine stopped after a snapshot had been installed and before the log was told.

import { CairnError } from '../../base/errors.js';
import { emptyConfiguration, votersOnly } from './configuration.js';
import type { Entry, GroupState, HardState } from './entry.js';
import type { NodeId } from './node-id.js';
import { nobody } from './node-id.js';
import type { LogBase } from './raft-core.js';
import type { RaftStart } from './raft-options.js';

export interface StoredLog {
  readonly hardState: HardState;
  /** The last entry that was forgotten. It and all entries before it are part of the applied state. */
  readonly base: LogBase;
  /** From the entry after the base on, without gaps. */
  readonly entries: readonly Entry[];
}

export interface RecoveredRaft {
  readonly start: RaftStart;
  /** If present, the stored log is void. Before anything else, this snapshot must be written in its place, without entries. */
  readonly replacedBy: GroupState | undefined;
}

/** The state of the group at a node that was never part of one; the node learns of its group from a snapshot. */
export const joiningGroup: GroupState = { index: 0, term: 0, configuration: emptyConfiguration, clusterVersion: 0 };

/** The state of the group at each node that founds it. All founders must agree on it. It counts as the first entry. */
export function foundingGroup(voters: readonly NodeId[], clusterVersion: number): GroupState {
  return { index: 1, term: 1, configuration: votersOnly(voters), clusterVersion };
}

/** The log of a node that has none. */
export function emptyLog({ index, term }: GroupState): StoredLog {
  return { hardState: { term, vote: nobody, commit: index }, base: { index, term }, entries: [] };
}

/**
 * `group` is the group's state stored with the applied state. Throws `corrupt` if the log and `group` cannot
 * belong together: then this node has lost what it promised, and must not take part again under its id.
 */
export function recoverRaft(stored: StoredLog, group: GroupState): RecoveredRaft {
  const { hardState, base, entries } = stored;
  const lastIndex = base.index + entries.length;
  if (group.index < base.index)
    throw lost(`the applied state ends at ${group.index}, the log begins after ${base.index}`);
  if (hardState.commit > lastIndex)
    throw lost(`entries up to ${hardState.commit} were committed, the log ends at ${lastIndex}`);
  if (entries.some((entry, at) => entry.index !== base.index + 1 + at)) throw lost('the log has a gap');
  const term = group.index === base.index ? base.term : entries[group.index - base.index - 1]?.term;
  if (term === group.term) {
    const commit = Math.max(hardState.commit, group.index);
    const log = { baseIndex: base.index, baseTerm: base.term, entries, commit, applied: group.index };
    return { start: { hardState: { ...hardState, commit }, log, group }, replacedBy: undefined };
  }
  if (group.index <= hardState.commit) throw lost(`the log and the applied state differ at ${group.index}`);
  const log = { baseIndex: group.index, baseTerm: group.term, entries: [], commit: group.index, applied: group.index };
  // A vote in the newer term would be in the hard state, so this node has not voted in it.
  const { term: newTerm, vote } = group.term > hardState.term ? { term: group.term, vote: nobody } : hardState;
  return { start: { hardState: { term: newTerm, vote, commit: group.index }, log, group }, replacedBy: group };
}

function lost(what: string): CairnError {
  return new CairnError('corrupt', `this node's disk has lost part of what it held: ${what}`);
}
