import { describe, expect, it } from 'vitest';
import { errorCode } from '../../../src/base/errors.js';
import {
  applyConfigChange,
  decodeConfigChange,
  encodeConfigChange,
  enterJoint,
} from '../../../src/lib/raft/config-change.js';
import {
  type Configuration,
  emptyConfiguration,
  isJoint,
  membersOf,
  votersOnly,
} from '../../../src/lib/raft/configuration.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { changes } from './member-changes.js';

describe('a configuration change', () => {
  const cases: { name: string; change: string; want: Partial<Configuration> }[] = [
    { name: 'adds a voter', change: 'v4', want: { voters: [1, 2, 3, 4] } },
    { name: 'adds a learner', change: 'l4', want: { voters: [1, 2, 3], learners: [4] } },
    { name: 'removes a voter', change: 'r3', want: { voters: [1, 2] } },
    { name: 'of several voters is joint', change: 'v4 r1', want: { voters: [2, 3, 4], outgoing: [1, 2, 3] } },
    { name: 'lets a demoted voter vote to the end', change: 'v4 l1', want: { voters: [2, 3, 4], outgoing: [1, 2, 3], learnersNext: [1] } }, // biome-ignore format: a table
  ];
  it.each(cases)('$name', ({ change, want }) => {
    const changed = applyConfigChange(votersOnly([1, 2, 3]), { changes: changes(change), context: '' });
    expect(changed).toEqual({ configuration: { ...emptyConfiguration, ...want } });
  });

  it('without changes ends a joint configuration, and only that', () => {
    const joint = enterJoint(votersOnly([1, 2, 3]), changes('v4 l1')).configuration!;
    expect(applyConfigChange(joint, { changes: [], context: '' }).configuration).toEqual({
      ...emptyConfiguration,
      voters: [2, 3, 4],
      learners: [1],
    });
    expect(applyConfigChange(votersOnly([1]), { changes: [], context: '' }).refused).toBe('not_joint');
  });

  itRandom('preserves the invariants for any change', 200, (random) => {
    let configuration = votersOnly([1, 2, 3]);
    for (let step = 0; step < 8; step++) {
      const count = isJoint(configuration) ? 0 : random.between(1, 4);
      const drawn = Array.from({ length: count }, () => `${random.pick(['v', 'l', 'r'])}${random.between(1, 6)}`);
      const before = new Set(configuration.voters);
      const changed = applyConfigChange(configuration, { changes: changes(drawn.join(' ')), context: '' });
      if (changed.refused !== undefined) continue;
      configuration = changed.configuration;
      const { voters, outgoing, learners, learnersNext } = configuration;
      expect(voters.length).toBeGreaterThan(0);
      expect(learners.filter((id) => voters.includes(id) || outgoing.includes(id))).toEqual([]);
      expect(learnersNext.filter((id) => !outgoing.includes(id) || voters.includes(id))).toEqual([]);
      if (isJoint(configuration)) expect(outgoing).toEqual([...before]);
      else if (count > 0) expect(difference(before, new Set(voters))).toBeLessThanOrEqual(1);
      const all = [...voters, ...outgoing, ...learners, ...learnersNext];
      expect(membersOf(configuration)).toEqual([...new Set(all)].sort((a, b) => a - b));
    }
  });

  it('round-trips through its encoding', () => {
    const change = { changes: changes('v4 l1 r2 u3'), context: 'an address' };
    expect(decodeConfigChange(encodeConfigChange(change))).toEqual(change);
  });

  it.each([
    '',
    '{}',
    '[]',
    '{"changes":[["king",1]],"context":""}',
    '{"changes":[["voter",1.5]],"context":""}',
    '{"changes":[]}',
  ])('cannot be decoded from %j', (text) => {
    let code: string | undefined;
    try {
      decodeConfigChange(new TextEncoder().encode(text));
    } catch (error) {
      code = errorCode(error);
    }
    expect(code).toBe('corrupt');
  });
});

function difference(a: ReadonlySet<number>, b: ReadonlySet<number>): number {
  return [...a].filter((id) => !b.has(id)).length + [...b].filter((id) => !a.has(id)).length;
}
