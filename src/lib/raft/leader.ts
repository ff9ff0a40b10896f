// The leader: starts its term, replicates its log, runs CheckQuorum and transfers leadership. It steps down if no
// quorum has responded for an election timeout, or if its own disk has stalled that long: a leader that sends
// heartbeats while its disk hangs would block the whole group. One that cannot apply entries hands over instead, since it
// may be the only node that can lead.

import { encodeConfigChange } from './config-change.js';
import { isJoint, isVoter } from './configuration.js';
import type { AppendResponse, HeartbeatResponse, Message } from './message.js';
import { type NodeId, noNode } from './node-id.js';
import { followConfiguration } from './progress.js';
import { quorumVote } from './quorum.js';
import type { LeaderRole, RaftState } from './raft-state.js';
import { beginRound, finishRound, requestRead, sendHeartbeats } from './read-index.js';
import {
  advanceCommit,
  appendOwn,
  broadcastAppend,
  sendAppend,
  sendAppends,
  sendEmptyAppend,
  tickSnapshots,
} from './replication.js';

/** Makes this node the leader, and appends a no-op of the new term so that earlier entries can be committed. */
export function becomeLeader(state: RaftState): void {
  const leader: LeaderRole = {
    name: 'leader',
    progress: new Map(),
    // Any unapplied entry may be a configuration or version change.
    pendingConfigIndex: state.log.lastIndex,
    transfer: undefined,
    waitingReads: [],
    round: undefined,
    roundsBegun: 0,
    successorsTried: 0,
    needsBroadcast: false,
    snapshot: undefined,
  };
  followConfiguration(leader.progress, state.configuration, state.log.lastIndex);
  for (const [id, progress] of leader.progress) {
    progress.next = state.log.lastIndex + 1;
    progress.recentlyActive = true;
    if (id === state.id) progress.versionMax = state.options.versionMax;
  }
  state.role = leader;
  state.leader = state.id;
  state.electionElapsed = 0;
  state.heartbeatElapsed = 0;
  appendOwn(state, leader, 'noop', 0, new Uint8Array(0));
}

export function tickLeader(state: RaftState, leader: LeaderRole): void {
  const { electionTicks, heartbeatTicks } = state.options;
  if (state.isDiskStalled) {
    state.becomeFollower(state.term, noNode);
    return;
  }
  if (++state.electionElapsed >= electionTicks) {
    state.electionElapsed = 0;
    if (!checkQuorum(state, leader)) {
      state.becomeFollower(state.term, noNode);
      return;
    }
  }
  if (leader.transfer !== undefined && ++leader.transfer.ticks >= electionTicks) leader.transfer = undefined;
  if (state.isApplyBlocked && leader.transfer === undefined) trySuccessor(state, leader);
  if (!state.isApplyBlocked) leader.successorsTried = 0;
  tickSnapshots(state, leader);
  if (++state.heartbeatElapsed >= heartbeatTicks) {
    state.heartbeatElapsed = 0;
    sendHeartbeats(state, leader);
  }
}

/** Tries the other voters in turn, those with the longest logs first. One that is down or blocked too lets its transfer expire. */
function trySuccessor(state: RaftState, leader: LeaderRole): void {
  const voters = [...leader.progress]
    .filter(([id]) => id !== state.id && isVoter(state.configuration, id))
    .sort(([, a], [, b]) => b.match - a.match);
  if (voters.length > 0) transferLeadership(state, leader, voters[leader.successorsTried++ % voters.length]![0]);
}

/** CheckQuorum: whether a quorum has responded since the last call. */
function checkQuorum(state: RaftState, leader: LeaderRole): boolean {
  const heard = quorumVote(
    state.configuration,
    (id) => id === state.id || leader.progress.get(id)?.recentlyActive === true,
  );
  for (const progress of leader.progress.values()) progress.recentlyActive = false;
  return heard === 'won';
}

/** Handles a message of this term. */
export function stepLeader(state: RaftState, leader: LeaderRole, message: Message): void {
  if (message.type === 'read-index') {
    requestRead(state, leader, message.from, message.context);
    return;
  }
  const progress = leader.progress.get(message.from);
  if (progress === undefined) return;
  if (message.type === 'append-response') {
    progress.heard();
    if (message.rejected) appendRejected(state, leader, message);
    else appendAccepted(state, leader, message.from, message.index);
  } else if (message.type === 'heartbeat-response') {
    progress.heard();
    handleHeartbeatResponse(state, leader, message);
  }
}

function appendRejected(
  state: RaftState,
  leader: LeaderRole,
  { from, index, hintIndex, hintTerm }: AppendResponse,
): void {
  // The logs can agree at most up to the last entry here whose term is not above `hintTerm`.
  const hint = hintTerm > 0 ? state.log.lastNotAbove(hintIndex, hintTerm) : hintIndex;
  const progress = leader.progress.get(from)!;
  if (progress.lost(index, hintIndex, hint) || progress.rejected(index, hint)) sendAppend(state, leader, from, true);
}

function appendAccepted(state: RaftState, leader: LeaderRole, from: NodeId, index: number): void {
  const progress = leader.progress.get(from)!;
  const wasPaused = progress.isPaused(state.options.limits);
  const hasAdvanced = progress.accepted(index);
  if (progress.state === 'probe') {
    progress.becomeReplicate();
  } else if (progress.state === 'snapshot') {
    // The entries after the snapshot must still be in the log; if not, the member is offered another snapshot.
    if (progress.match + 1 <= state.log.baseIndex) return;
    progress.becomeReplicate();
  } else if (!hasAdvanced) {
    return;
  }
  if (advanceCommit(state, leader)) beginRound(state, leader);
  // The member was paused, so it may have missed the newest commit index.
  else if (wasPaused) sendAppend(state, leader, from, true);
  sendAppends(state, leader, from);
  handOver(state, leader, from);
}

function handleHeartbeatResponse(
  state: RaftState,
  leader: LeaderRole,
  { from, round, versionMax }: HeartbeatResponse,
): void {
  const progress = leader.progress.get(from)!;
  progress.versionMax = versionMax;
  progress.round = Math.max(progress.round, round);
  // A probe, an append or its response may have been lost, so check the follower's log again.
  progress.probeSent = false;
  if (progress.match < state.log.lastIndex) {
    const isFull = progress.state === 'replicate' && progress.isPaused(state.options.limits);
    if (isFull) sendEmptyAppend(state, leader, from);
    else sendAppend(state, leader, from, true);
  }
  finishRound(state, leader);
}

/** Counts this node's own entries towards the quorum once its disk has acknowledged them. */
export function ownEntriesDurable(state: RaftState, leader: LeaderRole): void {
  const own = leader.progress.get(state.id);
  if (own?.accepted(state.log.stable) && advanceCommit(state, leader)) beginRound(state, leader);
}

/** Asks a voter to take over once it has the whole log. Returns false if `to` cannot, or a transfer is in progress. */
export function transferLeadership(state: RaftState, leader: LeaderRole, to: NodeId): boolean {
  if (to === state.id || !isVoter(state.configuration, to) || leader.transfer !== undefined) return false;
  leader.transfer = { to, ticks: 0 };
  handOver(state, leader, to);
  if (leader.progress.get(to)!.match < state.log.lastIndex) sendAppend(state, leader, to, true);
  return true;
}

function handOver(state: RaftState, leader: LeaderRole, to: NodeId): void {
  if (leader.transfer?.to !== to || leader.progress.get(to)!.match < state.log.lastIndex) return;
  state.send({ type: 'timeout-now', to });
}

/** Called when an applied entry has changed the members or the cluster version, whichever leader proposed it. */
export function configurationApplied(state: RaftState, leader: LeaderRole): void {
  followConfiguration(leader.progress, state.configuration, state.log.lastIndex);
  if (leader.transfer !== undefined && !isVoter(state.configuration, leader.transfer.to)) leader.transfer = undefined;
  if (!state.isVoter) {
    // This node's removal is committed: notify the others, then step down.
    leader.needsBroadcast = true;
    broadcastAppend(state, leader);
    state.becomeFollower(state.term, noNode);
    return;
  }
  // The new quorum may be smaller and already reached.
  if (advanceCommit(state, leader)) beginRound(state, leader);
  finishRound(state, leader);
  leader.needsBroadcast = true;
}

/** Leaves a joint configuration as soon as it is in force. Called whenever entries have been applied. */
export function leaveJointWhenApplied(state: RaftState, leader: LeaderRole): void {
  if (!isJoint(state.configuration) || leader.pendingConfigIndex > state.log.applied) return;
  const entry = appendOwn(state, leader, 'config', 0, encodeConfigChange({ changes: [], context: '' }));
  leader.pendingConfigIndex = entry.index;
}
