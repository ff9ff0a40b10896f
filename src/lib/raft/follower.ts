// The follower's handling of a leader's messages: appends, heartbeats and snapshots. Heartbeats go through the same
// `step` as every other message.

import type { AppendRequest, Heartbeat, SnapshotOffer } from './message.js';
import type { RaftState } from './raft-state.js';

/** Appends the entries if the log matches at `prevIndex`. The response waits until they are durable. */
export function handleAppend(state: RaftState, { from, prevIndex, prevTerm, entries, commit }: AppendRequest): void {
  const { log } = state;
  if (prevIndex < log.commit) {
    accept(state, from, log.commit);
    return;
  }
  if (!log.matches(prevIndex, prevTerm)) {
    const hintIndex = log.lastNotAbove(Math.min(prevIndex, log.lastIndex), prevTerm);
    const hintTerm = log.termAt(hintIndex)!;
    state.sendWhenDurable({ type: 'append-response', to: from, rejected: true, index: prevIndex, hintIndex, hintTerm });
    return;
  }
  log.merge(entries);
  const last = prevIndex + entries.length;
  // Only entries up to `last` are known to match the leader's; later ones may be from another leader.
  log.commitTo(Math.max(log.commit, Math.min(commit, last)));
  accept(state, from, last);
}

function accept(state: RaftState, to: number, index: number): void {
  state.sendWhenDurable({ type: 'append-response', to, rejected: false, index, hintIndex: 0, hintTerm: 0 });
}

/** The leader caps a heartbeat's commit index at this follower's match index. */
export function handleHeartbeat(state: RaftState, { from, commit, round }: Heartbeat): void {
  const { log } = state;
  if (commit <= log.lastIndex) {
    log.commitTo(Math.max(log.commit, commit));
  } else {
    // This node has lost acknowledged entries, so its disk is an old copy. The rejection makes the leader resend them.
    const hint = { hintIndex: log.lastIndex, hintTerm: log.lastTerm };
    state.sendWhenDurable({ type: 'append-response', to: from, rejected: true, index: commit, ...hint });
  }
  state.send({ type: 'heartbeat-response', to: from, round, versionMax: state.options.versionMax });
}

/** Whether the snapshot contains committed entries that this log lacks. */
export function wantsSnapshot({ log }: RaftState, { snapshot }: SnapshotOffer): boolean {
  return snapshot.index > log.commit && !log.matches(snapshot.index, snapshot.term);
}

/** Called when the host has fetched the snapshot. The snapshot replaces the log, unless the log already holds all of it. */
export function handleSnapshot(state: RaftState, offer: SnapshotOffer): void {
  const { from, snapshot } = offer;
  if (wantsSnapshot(state, offer)) state.restore(snapshot);
  else if (snapshot.index > state.log.commit) state.log.commitTo(snapshot.index);
  accept(state, from, state.log.commit);
}
