import { describe, expect, it } from 'vitest';
import { itRandom } from '../support/simulation/it-random.js';
import { simulate } from './simulation.js';

const [nodes, steps] = [5, 6000];
const groups = 40;

describe('simulated groups', () => {
  const totals: Record<string, number> = {};

  itRandom(
    'keep their invariants',
    groups,
    ({ seed }) => {
      const { failure, counts } = simulate({ seed, nodes, steps });
      expect(failure?.message, `npm run sim -- --seed ${seed} --lines 100`).toBeUndefined();
      for (const [name, count] of Object.entries(counts)) totals[name] = (totals[name] ?? 0) + count;
    },
    () => {
      for (const [name, count] of Object.entries(totals)) expect(count, name).toBeGreaterThan(groups / 4);
    },
  );
});

describe('a simulated group', () => {
  it('is deterministic for a seed', () => {
    for (let seed = 1; seed <= 5; seed++) {
      const [once, again] = [simulate({ seed, nodes, steps }), simulate({ seed, nodes, steps })];
      expect(again).toEqual(once);
    }
  });

  it('differs with another seed', () => {
    const hashes = Array.from({ length: 20 }, (_, seed) => simulate({ seed, nodes, steps: 500 }).hash);
    expect(new Set(hashes).size).toBe(hashes.length);
  });

  it.each([1, 2, 3, 7])('may have %i nodes', (count) => {
    for (let seed = 1; seed <= 8; seed++) {
      expect(simulate({ seed, nodes: count, steps: 3000 }).failure?.message, `seed ${seed}`).toBeUndefined();
    }
  });
});
