import { expect, it } from 'vitest';
import type { Message } from '../../../src/lib/raft/message.js';
import { RaftGroup } from '../../support/raft-group.js';

/** Node 1 leads, and all have committed its entries. */
function settledGroup() {
  const group = new RaftGroup({ voters: [1, 2, 3] });
  group.elect(1);
  for (const command of ['a', 'b']) group.propose(1, command);
  group.settle();
  group.tickAll(2);
  const { term, lastIndex } = group.core(1).status();
  return { group, term, lastIndex };
}

it('detects a follower that has committed more than its leader has', () => {
  const { group, term, lastIndex } = settledGroup();
  const response = {
    type: 'append-response',
    from: 2,
    to: 1,
    term,
    rejected: false,
    hintIndex: 0,
    hintTerm: 0,
  } as const;
  expect(group.core(1).contradicts({ ...response, index: lastIndex })).toBe(false);
  expect(group.core(1).contradicts({ ...response, index: lastIndex + 1 })).toBe(true);
  expect(group.core(1).contradicts({ ...response, index: lastIndex + 1, term: term - 1 })).toBe(false);
});

it('detects a leader whose entry conflicts with a committed one', () => {
  const { group, term, lastIndex } = settledGroup();
  const append = (prevIndex: number, prevTerm: number, leaderTerm = term + 1): Message => ({
    type: 'append',
    from: 3,
    to: 2,
    term: leaderTerm,
    entries: [],
    commit: 0,
    prevIndex,
    prevTerm,
  });
  const follower = group.core(2);
  expect(follower.contradicts(append(lastIndex, term))).toBe(false);
  expect(follower.contradicts(append(lastIndex + 1, term + 1))).toBe(false);
  expect(follower.contradicts(append(lastIndex, term - 1, term - 1))).toBe(false);
  expect(follower.contradicts(append(lastIndex, term + 1))).toBe(true);
});
