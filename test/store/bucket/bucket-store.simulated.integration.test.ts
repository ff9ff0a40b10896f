// Simulates bucket nodes that join and fail, and checks the invariants. Planted bugs show that it would detect a
// violation.

import { describe, expect, it } from 'vitest';
import { findPlantedBug } from '../../support/simulation/find-planted-bug.js';
import { itRandom, roundsFor } from '../../support/simulation/it-random.js';
import type { SeededRandom } from '../../support/simulation/random.js';
import { type PlantedBug, SimulatedBucket } from '../../support/simulation/simulated-bucket.js';
import { watchAssertions } from '../../support/simulation/watch-assertions.js';

watchAssertions();

async function live(random: SeededRandom, bug?: PlantedBug): Promise<void> {
  const bucket = new SimulatedBucket(random, bug);
  try {
    await bucket.open(3);
    // Nodes delete few objects while others are killed or frozen.
    const time = bug === 'objects are deleted immediately' ? bucket.peace(90_000) : bucket.nemesis(90_000);
    await Promise.all([time, ...Array.from({ length: 4 }, () => bucket.client())]);
    await bucket.check();
  } finally {
    await bucket.close();
  }
}

itRandom('stays consistent across nodes, and loses nothing', roundsFor({ usual: 2, all: 5 }), (random) => live(random));

describe('a planted bug is found', () => {
  it.each<{ bug: PlantedBug; seed: number }>([
    { bug: 'the head of the commit log is never read', seed: 78 },
    { bug: 'a node never sees its session expire', seed: 51 },
    { bug: 'changes are made twice', seed: 150 },
    { bug: 'deletes do not wait for votes', seed: 30 },
    { bug: 'objects are deleted immediately', seed: 302 },
    { bug: 'all deletions are forgotten', seed: 13 },
  ])('$bug', async ({ bug, seed }) => {
    expect(await findPlantedBug(seed, (random) => live(random, bug))).toBeDefined();
  });
});
