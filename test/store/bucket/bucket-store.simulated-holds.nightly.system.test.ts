// Simulates clients that hold collectable blobs on one node while another runs GC. Planted bugs show that it would
// detect a loss.

import { describe, expect, it } from 'vitest';
import { findPlantedBug } from '../../support/simulation/find-planted-bug.js';
import { itRandom } from '../../support/simulation/it-random.js';
import type { SeededRandom } from '../../support/simulation/random.js';
import { type PlantedBug, SimulatedBucket } from '../../support/simulation/simulated-bucket.js';
import { SimulatedNames } from '../../support/simulation/simulated-names.js';
import { watchAssertions } from '../../support/simulation/watch-assertions.js';

watchAssertions();

/** Clients that hold and reference collectable blobs, and collectors that delete them. */
async function nameParts(random: SeededRandom, isCalm: boolean, bug?: PlantedBug): Promise<SimulatedNames> {
  const bucket = new SimulatedBucket(random, bug);
  try {
    await bucket.open(3, isCalm);
    const names = new SimulatedNames(bucket, random);
    const people = [names.client(), names.client(), names.client(), names.collector(), names.collector()];
    await Promise.all([isCalm ? bucket.peace(20_000) : bucket.nemesis(60_000), ...people]);
    await bucket.check();
    await names.check();
    return names;
  } finally {
    await bucket.close();
  }
}

itRandom('retains exactly the collectable blobs that are held or referenced on any node', 2, async (random) => {
  const { brokenHoldsCount, deletedCount } = await nameParts(random, true);
  expect(brokenHoldsCount).toBe(0);
  expect(deletedCount).toBeGreaterThan(0);
  // Holds end when their node's session expires, but references stay.
  await nameParts(random, false);
});

describe('a planted bug is found', () => {
  it('the holds on other nodes are ignored', async () => {
    const isBroken = async (random: SeededRandom) =>
      (await nameParts(random, true, 'clients of other nodes hold nothing')).brokenHoldsCount > 0 || undefined;
    expect(await findPlantedBug(1, isBroken)).toBe(true);
  });

  it('roots are committed without checking the epoch', async () => {
    const live = async (random: SeededRandom) => void (await nameParts(random, false, 'roots are stored in any epoch'));
    expect(String(await findPlantedBug(127, live))).toMatch(/is gone/);
  });
});
