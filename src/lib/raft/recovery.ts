// Computes a node's start state from its disk. The log and the applied state, which includes the group's state, are not
// written atomically. The log may lag in only one case: a crash after a snapshot was installed but before the log
// recorded it.

import { CairnError } from '../../base/errors.js';
import { emptyConfiguration, votersOnly } from './configuration.js';
import type { Entry, GroupState, HardState } from './entry.js';
import type { NodeId } from './node-id.js';
import { noNode } from './node-id.js';
import type { LogBase } from './raft-core.js';
import type { RaftStart } from './raft-options.js';

export interface StoredLog {
  readonly hardState: HardState;
  /** The last compacted entry. It and all earlier entries are part of the applied state. */
  readonly base: LogBase;
  /** From the entry after the base on, without gaps. */
  readonly entries: readonly Entry[];
}

export interface RecoveredRaft {
  readonly start: RaftStart;
  /** If set, the stored log is obsolete, and must first be replaced by this snapshot with no entries. */
  readonly replacedBy: GroupState | undefined;
}

/** The initial state of a node that joins an existing group. It learns the real state from a snapshot. */
export const joiningGroup: GroupState = { index: 0, term: 0, configuration: emptyConfiguration, clusterVersion: 0 };

/** The initial state of a new group, on which all initial members must agree. It counts as the first entry. */
export function initialGroup(voters: readonly NodeId[], clusterVersion: number): GroupState {
  return { index: 1, term: 1, configuration: votersOnly(voters), clusterVersion };
}

/** The log of a node that has not stored one yet. */
export function emptyLog({ index, term }: GroupState): StoredLog {
  return { hardState: { term, vote: noNode, commit: index }, base: { index, term }, entries: [] };
}

/**
 * `group` is the group's state stored with the applied state. Throws `corrupt` if it is inconsistent with the log: the
 * node has then lost acknowledged data, and must not rejoin under its id.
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
  const { term: newTerm, vote } = group.term > hardState.term ? { term: group.term, vote: noNode } : hardState;
  return { start: { hardState: { term: newTerm, vote, commit: group.index }, log, group }, replacedBy: group };
}

function lost(what: string): CairnError {
  return new CairnError('corrupt', `this node's Raft storage has lost data: ${what}`);
}
