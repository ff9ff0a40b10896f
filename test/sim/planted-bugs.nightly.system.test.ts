import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { mutatedImplementation } from './implementation.js';
import { plantedBugs } from './planted-bugs.js';
import { simulate } from './simulation.js';

/** The compiled product, which the tests of worker threads load, too. */
const compiled = fileURLToPath(new URL('../../dist', import.meta.url));
/** The rarest bug needs about a hundred seeds; most need ten. */
const seedsMax = 1000;
const timeoutMilliseconds = 600_000;

describe('a planted bug is found', () => {
  it.each(plantedBugs)(
    '$name',
    async ({ mutations, reusesIds = false, seed: first = 1 }) => {
      const implementation = await mutatedImplementation(compiled, mutations);
      let found: string | undefined;
      for (let seed = first; seed < first + seedsMax && found === undefined; seed++) {
        found = simulate({ seed, nodes: 5, steps: 6000, implementation, reusesIds }).failure?.rule;
      }
      expect(found).toBeDefined();
    },
    timeoutMilliseconds,
  );

  it('only when there is one', async () => {
    const implementation = await mutatedImplementation(compiled, []);
    expect(simulate({ seed: 1, nodes: 5, steps: 6000, implementation }).failure?.message).toBeUndefined();
  });
});
