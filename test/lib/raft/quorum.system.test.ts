// Quorums against published tables.

import { expect, it } from 'vitest';
import { votersOnly } from '../../../src/lib/raft/configuration.js';
import { majorityIndex, majorityVote, quorumIndex, quorumVote } from '../../../src/lib/raft/quorum.js';
import { type DataDrivenCase, readDataDriven } from '../../support/runner/data-driven.js';
import { describeShared } from '../../support/runner/shared.js';

describeShared('published tables of quorums', 'vectors/etcd-raft/quorum', (directory) => {
  for (const file of readDataDriven(directory)) {
    it(file.name, () => {
      for (const test of file.cases) expect(evaluate(test), test.name).toBe(test.want.at(-1));
    });
  }
});

function evaluate({ command, args }: DataDrivenCase): string {
  const ids = (name: string) => (args.get(name) ?? []).filter((id) => id !== 'zero').map(Number);
  const [voters, outgoing] = [ids('cfg'), ids('cfgj')];
  const configuration = { ...votersOnly(voters), outgoing: votersOnly(outgoing).voters };
  // Values are listed in the order in which the ids first appear.
  const order = [...new Set([...voters, ...outgoing])];
  const given = args.get(command === 'vote' ? 'votes' : 'idx') ?? [];
  expect(given).toHaveLength(order.length);
  const valueById = new Map(order.map((id, at) => [id, given[at]!]));
  if (command === 'vote') {
    const voteOf = (id: number) => ({ y: true, n: false })[valueById.get(id)!];
    const result = quorumVote(configuration, voteOf);
    if (!args.has('cfgj')) expect(majorityVote(voters, voteOf)).toBe(result);
    return { won: 'VoteWon', lost: 'VoteLost', pending: 'VotePending' }[result];
  }
  const indexOf = (id: number) => (valueById.get(id) === '_' ? 0 : Number(valueById.get(id)));
  const index = quorumIndex(configuration, indexOf);
  if (!args.has('cfgj')) expect(majorityIndex(voters, indexOf)).toBe(index);
  return Number.isFinite(index) ? String(index) : '<empty majority quorum>∞';
}
