// Log replication and commitment. A leader commits only entries of its own term by counting replicas; earlier entries
// commit with them. Its own disk counts like any other member, once the write is durable.

import { type Entry, type EntryKind, entryBytes } from './entry.js';
import type { NodeId } from './node-id.js';
import type { Progress } from './progress.js';
import { quorumIndex } from './quorum.js';
import type { LeaderRole, RaftState } from './raft-state.js';

/** Appends one entry to the leader's log. The caller has checked every limit. */
export function appendOwn(
  state: RaftState,
  leader: LeaderRole,
  kind: EntryKind,
  version: number,
  data: Uint8Array,
): Entry {
  const entry = { index: state.log.lastIndex + 1, term: state.term, kind, version, data };
  state.log.append([entry]);
  leader.needsBroadcast = true;
  return entry;
}

/** Broadcasts new entries and the commit index, once for everything since the last call. */
export function broadcastAppend(state: RaftState, leader: LeaderRole): void {
  if (!leader.needsBroadcast) return;
  leader.needsBroadcast = false;
  for (const id of leader.progress.keys()) {
    if (id === state.id) continue;
    sendAppend(state, leader, id, true);
    sendAppends(state, leader, id);
  }
}

/**
 * Sends one member the next entries, or an empty message with the commit index. Sends nothing if the member is
 * paused, or if there are no entries and `evenEmpty` is false. Returns whether entries or an empty message were sent.
 */
export function sendAppend(state: RaftState, leader: LeaderRole, to: NodeId, evenEmpty: boolean): boolean {
  const progress = leader.progress.get(to)!;
  const { log, options } = state;
  if (progress.isPaused(options.limits)) return false;
  const prevIndex = progress.next - 1;
  const prevTerm = log.termAt(prevIndex);
  if (prevIndex < log.baseIndex || prevTerm === undefined) return sendSnapshot(state, leader, to, progress);
  const entries = log.slice(progress.next, log.lastIndex, options.limits.messageBytesMax);
  if (entries.length === 0 && !evenEmpty) return false;
  state.send({ type: 'append', to, prevIndex, prevTerm, entries, commit: log.commit });
  if (entries.length > 0 || progress.state === 'probe') {
    progress.sent(
      entries.at(-1)?.index ?? prevIndex,
      entries.reduce((bytes, entry) => bytes + entryBytes(entry), 0),
    );
  }
  return true;
}

/**
 * Sends an empty append to a follower whose window is full, since the in-flight messages may be lost. If so, the
 * follower rejects it, and the leader resends from the match index.
 */
export function sendEmptyAppend(state: RaftState, leader: LeaderRole, to: NodeId): void {
  const progress = leader.progress.get(to)!;
  const prevIndex = progress.next - 1;
  const prevTerm = state.log.termAt(prevIndex);
  if (prevTerm === undefined) {
    // The in-flight entries have since been compacted and cannot be resent.
    progress.becomeProbe();
    sendAppend(state, leader, to, true);
    return;
  }
  state.send({ type: 'append', to, prevIndex, prevTerm, entries: [], commit: state.log.commit });
}

/** Sends as much as the member's window allows. */
export function sendAppends(state: RaftState, leader: LeaderRole, to: NodeId): void {
  while (leader.progress.get(to)?.state === 'replicate' && sendAppend(state, leader, to, false));
}

/** Offers the newest snapshot. If the log does not continue from it, or there is none, the host is asked to make one. */
function sendSnapshot(state: RaftState, leader: LeaderRole, to: NodeId, progress: Progress): boolean {
  // An inactive follower would not fetch the snapshot, but would still pin the entries after it.
  if (progress.state !== 'snapshot' && !progress.recentlyActive) return false;
  const { snapshot } = leader;
  if (snapshot === undefined || snapshot.index < state.log.baseIndex) {
    state.snapshotWanted = true;
    return false;
  }
  progress.becomeSnapshot(snapshot.index);
  state.send({ type: 'snapshot', to, snapshot });
  return true;
}

/**
 * Repeats snapshot offers, since an offer or its response may be lost; this does not disturb a fetch in progress.
 * Gives up on a follower that has gone silent, so that the entries kept for it can be compacted.
 */
export function tickSnapshots(state: RaftState, leader: LeaderRole): void {
  const { electionTicks } = state.options;
  for (const [id, progress] of leader.progress) {
    if (progress.state !== 'snapshot') continue;
    if (++progress.silentTicks >= 2 * electionTicks) progress.becomeProbe();
    else if (++progress.snapshotTicks >= electionTicks) sendSnapshot(state, leader, id, progress);
  }
}

/** Commits what a majority holds durably, if its last entry is of this term. Returns whether the commit index has advanced. */
export function advanceCommit(state: RaftState, leader: LeaderRole): boolean {
  const index = quorumIndex(state.configuration, (id) => leader.progress.get(id)?.match ?? 0);
  if (index <= state.log.commit || !Number.isFinite(index) || state.log.termAt(index) !== state.term) return false;
  state.log.commitTo(index);
  leader.needsBroadcast = true;
  return true;
}
