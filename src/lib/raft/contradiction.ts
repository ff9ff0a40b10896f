// Detects the loss of committed entries. Raft rules that out as long as disks keep what they acknowledged, but it can
// happen if a member restored from an old disk image helps to elect a leader. The protocol would then silently mix two
// histories.

import type { Message } from './message.js';
import type { RaftState } from './raft-state.js';

/** Whether the message shows that the leader lacks an entry which this node, or the sender, knows to be committed. */
export function contradicts({ log, role, term }: RaftState, message: Message): boolean {
  if (message.type === 'append-response') {
    return role.name === 'leader' && message.term === term && !message.rejected && message.index > log.lastIndex;
  }
  if (message.type !== 'append' || message.term < term || message.prevIndex > log.commit) return false;
  const differs = (index: number, leaderTerm: number) =>
    index <= log.commit && (log.termAt(index) ?? leaderTerm) !== leaderTerm;
  return (
    differs(message.prevIndex, message.prevTerm) || message.entries.some((entry) => differs(entry.index, entry.term))
  );
}
