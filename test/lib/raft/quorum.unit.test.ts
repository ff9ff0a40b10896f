import { describe, expect, it } from 'vitest';
import type { Configuration } from '../../../src/lib/raft/configuration.js';
import { emptyConfiguration, votersOnly } from '../../../src/lib/raft/configuration.js';
import { majorityIndex, quorumIndex, quorumVote } from '../../../src/lib/raft/quorum.js';
import { itRandom } from '../../support/simulation/it-random.js';

describe('majorities', () => {
  const indexes = [
    { name: 'an empty configuration agrees to everything', reached: [], want: Number.POSITIVE_INFINITY },
    { name: 'one voter is its own majority', reached: [7], want: 7 },
    { name: 'two voters must agree', reached: [7, 3], want: 3 },
    { name: 'two of three', reached: [7, 3, 5], want: 5 },
    { name: 'three of four', reached: [9, 8, 2, 1], want: 2 },
    { name: 'three of five', reached: [0, 0, 4, 5, 6], want: 4 },
  ];
  it.each(indexes)('$name', ({ reached, want }) => {
    expect(majorityIndex(Array.from(reached.keys()), (id) => reached[id]!)).toBe(want);
  });

  it('a joint configuration decides when both halves do', () => {
    const joint: Configuration = { ...emptyConfiguration, voters: [1, 2, 3], outgoing: [3, 4] };
    const reached = new Map([[1, 9], [2, 8], [3, 7], [4, 2]]); // biome-ignore format: a table
    expect(quorumIndex(joint, (id) => reached.get(id) ?? 0)).toBe(2);
    const votes = new Map([[1, true], [2, true], [3, false]]); // biome-ignore format: a table
    expect(quorumVote(joint, (id) => votes.get(id))).toBe('lost');
  });

  itRandom('agrees with counting, for any configuration', 400, (random) => {
    const some = () => Array.from({ length: random.below(6) }, () => random.between(1, 8));
    const configuration = { ...votersOnly(some()), outgoing: votersOnly(some()).voters };
    const reached = Array.from({ length: 9 }, () => random.below(6));
    const votes = Array.from({ length: 9 }, () => random.pick([true, false, undefined]));
    const halves = [configuration.voters, configuration.outgoing].filter((half) => half.length > 0);
    const holds = (test: (id: number) => boolean) => halves.every((half) => half.filter(test).length * 2 > half.length);
    const index = quorumIndex(configuration, (id) => reached[id]!);
    if (halves.length > 0) {
      expect(holds((id) => reached[id]! >= index)).toBe(true);
      expect(holds((id) => reached[id]! >= index + 1)).toBe(false);
    }
    const canStillWin = holds((id) => votes[id] !== false);
    const want = holds((id) => votes[id] === true) ? 'won' : canStillWin ? 'pending' : 'lost';
    expect(quorumVote(configuration, (id) => votes[id])).toBe(want);
  });
});
