// A cache keeps its guarantees under crashes and concurrent load, and the simulation detects planted bugs.

import { describe, expect, it } from 'vitest';
import { findPlantedBug } from '../../support/simulation/find-planted-bug.js';
import { itRandom, roundsFor } from '../../support/simulation/it-random.js';
import { watchAssertions } from '../../support/simulation/watch-assertions.js';
import { CacheLife, type PlantedBug } from '../eviction/cache-life.js';

watchAssertions();

itRandom('keeps leased and reachable blobs', roundsFor({ usual: 15, all: 50 }), (random) =>
  new CacheLife(random).run(),
);

describe('a planted bug is found', () => {
  it.each<{ bug: PlantedBug; seed: number }>([
    { bug: 'leases end early', seed: 13 },
    { bug: 'trees are forgotten', seed: 34 },
    { bug: 'roots are read at two revisions', seed: 26 },
  ])('$bug', async ({ bug, seed }) => {
    const found = await findPlantedBug(seed, (random) => new CacheLife(random, bug).run());
    expect(String(found)).toMatch(/ is (gone|missing)$/);
  });
});
