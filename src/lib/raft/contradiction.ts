// Detects the loss of committed entries. Raft rules that out as long as disks keep what they acknowledged, but it can
// happen if a member restored from an old disk image helps to elect a leader. The protocol would then silently mix two
// histories.
//
// A follower that finds the loss may still be starting, and then has no status to report it in. It therefore sends the
// leader evidence: a rejection at index 0 whose hint is a committed entry.

import type { AppendResponse, Message } from './message.js';
import type { NodeId } from './node-id.js';
import type { RaftState } from './raft-state.js';

/** Whether the message shows that the leader lacks an entry which this node, or the sender, knows to be committed. */
export function contradicts(state: RaftState, message: Message): boolean {
  return message.type === 'append-response' ? lacksEntry(state, message) : findConflict(state, message) !== undefined;
}

function lacksEntry({ log, role, term }: RaftState, response: AppendResponse): boolean {
  const { rejected, index, hintIndex, hintTerm } = response;
  if (role.name !== 'leader') return false;
  if (!rejected) return response.term === term && index > log.lastIndex;
  if (index !== 0 || hintIndex === 0) return false;
  // A deposed leader may lack what later leaders have committed, but never an entry of its own term.
  if (response.term !== term && hintTerm !== term) return false;
  return hintIndex > log.lastIndex || (log.termAt(hintIndex) ?? hintTerm) !== hintTerm;
}

/** The index of a committed entry for which the leader's message has another term. */
export function findConflict({ log, term }: RaftState, message: Message): number | undefined {
  if (message.type !== 'append' || message.term < term || message.prevIndex > log.commit) return undefined;
  const differs = (index: number, leaderTerm: number) =>
    index <= log.commit && (log.termAt(index) ?? leaderTerm) !== leaderTerm;
  if (differs(message.prevIndex, message.prevTerm)) return message.prevIndex;
  return message.entries.find((entry) => differs(entry.index, entry.term))?.index;
}

/** The rejection that shows a leader the committed entry at `hintIndex`. */
export function evidenceOf({ log }: RaftState, to: NodeId, hintIndex: number): Omit<AppendResponse, 'from' | 'term'> {
  return { type: 'append-response', to, rejected: true, index: 0, hintIndex, hintTerm: log.termAt(hintIndex)! };
}
