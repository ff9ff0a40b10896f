// The invariants of replication while nodes come and go.

import { describe, expect } from 'vitest';
import { itRandom, roundsFor } from '../../support/simulation/it-random.js';
import { SimulatedCluster } from '../../support/simulation/simulated-cluster.js';
import { watchAssertions } from '../../support/simulation/watch-assertions.js';

watchAssertions();

describe('a cluster whose nodes come and go', () => {
  itRandom(
    'loses no acknowledged write, and ends with every blob on its replicas',
    roundsFor({ usual: 1, all: 3 }),
    async (random) => {
      const cluster = new SimulatedCluster(random);
      try {
        await cluster.open(random.between(3, 5));
        await Promise.all([cluster.nemesis(4), cluster.client(), cluster.client(), cluster.client()]);
        await cluster.settled();
        await cluster.check();
        expect(cluster.errors).toEqual([]);
      } finally {
        await cluster.close();
      }
    },
  );
});
