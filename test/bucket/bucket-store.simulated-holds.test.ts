// Parts that clients hold at one node of a bucket while another collects, and that the simulation would notice if they were lost.

import { expect, it } from 'vitest';
import { findPlantedBug } from '../support/find-planted-bug.js';
import { itRandom } from '../support/it-random.js';
import type { SeededRandom } from '../support/random.js';
import { type PlantedBug, SimulatedBucket } from '../support/simulated-bucket.js';
import { SimulatedNames } from '../support/simulated-names.js';

/** Clients that hold and name parts, and others who collect them. Returns how often a hold was broken. */
async function nameParts(random: SeededRandom, bug?: PlantedBug): Promise<number> {
  const bucket = new SimulatedBucket(random, bug);
  try {
    await bucket.open(3, true);
    const names = new SimulatedNames(bucket, random);
    const people = [names.client(), names.client(), names.client(), names.collector(), names.collector()];
    const begun = bucket.until('a part to be collected', () => names.deletedCount > 0);
    await Promise.all([begun.then(() => bucket.peace(20_000)), ...people]);
    await names.check();
    return names.brokenHoldsCount;
  } finally {
    await bucket.close();
  }
}

itRandom('keeps parts that clients of any node hold or have named, and no others', 2, async (random) => {
  expect(await nameParts(random)).toBe(0);
});

it('a planted bug is found: clients of other nodes hold nothing', { tags: 'long' }, async () => {
  const isBroken = async (random: SeededRandom) =>
    (await nameParts(random, 'clients of other nodes hold nothing')) > 0 || undefined;
  expect(await findPlantedBug(1, isBroken)).toBeDefined();
});
