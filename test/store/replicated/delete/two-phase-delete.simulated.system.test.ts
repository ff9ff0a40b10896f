// GC deletes unreachable blobs, and none that a client of any node has named or holds. The simulation detects planted
// bugs.

import { describe, expect, it } from 'vitest';
import { findPlantedBug } from '../../../support/simulation/find-planted-bug.js';
import { itRandom, roundsFor } from '../../../support/simulation/it-random.js';
import type { SeededRandom } from '../../../support/simulation/random.js';
import { type PlantedBug, SimulatedCluster } from '../../../support/simulation/simulated-cluster.js';
import { SimulatedNames } from '../../../support/simulation/simulated-names.js';
import { watchAssertions } from '../../../support/simulation/watch-assertions.js';

watchAssertions();

/** `rounds` is the number of faults that are injected. */
async function simulate(random: SeededRandom, rounds: number, bug?: PlantedBug): Promise<SimulatedNames> {
  const cluster = new SimulatedCluster(random, bug);
  try {
    await cluster.open(random.between(3, 5));
    const names = new SimulatedNames(cluster, random);
    const people = [names.client(), names.client(), names.client(), names.collector(), names.collector()];
    await Promise.all([rounds > 0 ? cluster.nemesis(rounds) : cluster.peace(10_000), ...people]);
    await cluster.settled();
    await names.check();
    expect(cluster.errors).toEqual([]);
    return names;
  } finally {
    await cluster.close();
  }
}

itRandom('keeps the blobs that clients of a cluster hold, and deletes the others', 2, async (random) => {
  const { brokenHoldsCount, deletedCount } = await simulate(random, 0);
  expect(brokenHoldsCount).toBe(0);
  expect(deletedCount).toBeGreaterThan(0);
});

itRandom('loses no named blob while nodes crash and freeze', roundsFor({ usual: 1, all: 3 }), async (random) => {
  await simulate(random, 4);
});

describe('a planted bug is found', () => {
  it.each<{ bug: PlantedBug; seed: number }>([
    { bug: 'holds are not asked for', seed: 1 },
    { bug: 'roots are stored in any epoch', seed: 41 },
  ])('$bug', async ({ bug, seed }) => {
    const found = await findPlantedBug(seed, async (random) => {
      const { brokenHoldsCount } = await simulate(random, 0, bug);
      return brokenHoldsCount > 0 ? 'a hold was broken' : undefined;
    });
    expect(String(found)).toMatch(/a hold was broken|is gone/);
  });
});
