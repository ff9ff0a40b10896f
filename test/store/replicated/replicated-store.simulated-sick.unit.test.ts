// Safety and progress of replication while one node is sick.

import { expect } from 'vitest';
import { itRandom, roundsFor } from '../../support/simulation/it-random.js';
import { SimulatedCluster, sicknesses } from '../../support/simulation/simulated-cluster.js';
import { watchAssertions } from '../../support/simulation/watch-assertions.js';

watchAssertions();

function simulate(title: string, nemesis: (cluster: SimulatedCluster) => Promise<void>): void {
  itRandom(title, roundsFor({ usual: 1, all: 3 }), async (random) => {
    const cluster = new SimulatedCluster(random);
    try {
      await cluster.open(random.between(3, 5));
      await Promise.all([nemesis(cluster).finally(() => cluster.peace(0)), cluster.client(), cluster.client()]);
      await cluster.check();
      expect(cluster.errors).toEqual([]);
    } finally {
      await cluster.close();
    }
  });
}

for (const sickness of sicknesses) {
  simulate(`keeps its pace, and loses nothing, with one sick node: ${sickness}`, (cluster) => cluster.sicken(sickness));
}

simulate('rebuilds a lost replica although a new node is full', (cluster) => cluster.repairBesideFullDisk());
