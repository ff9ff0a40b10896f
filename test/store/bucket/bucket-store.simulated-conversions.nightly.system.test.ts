// Simulates conversions that race with writes, deletes, GC, packs, rebuilds and the failures of nodes.

import { expect, it } from 'vitest';
import { textBytes } from '../../support/content/text-bytes.js';
import { findPlantedBug } from '../../support/simulation/find-planted-bug.js';
import { itRandom } from '../../support/simulation/it-random.js';
import type { SeededRandom } from '../../support/simulation/random.js';
import { type PlantedBug, SimulatedBucket } from '../../support/simulation/simulated-bucket.js';
import { SimulatedConversions } from '../../support/simulation/simulated-conversions.js';
import { watchAssertions } from '../../support/simulation/watch-assertions.js';

watchAssertions();

async function convert(random: SeededRandom, isCalm: boolean, bug?: PlantedBug) {
  const blobs = [4000, 4001, 200_000, 1_100_000].map((size) => textBytes(random, size));
  const bucket = new SimulatedBucket(random, bug, blobs);
  try {
    await bucket.open(3, isCalm);
    const conversions = new SimulatedConversions(bucket, random);
    await Promise.all([
      isCalm ? bucket.peace(40_000) : bucket.nemesis(70_000),
      ...[bucket.client(), bucket.client(), bucket.client()],
      ...[conversions.converter(), conversions.converter(), conversions.collector(), conversions.maintainer()],
    ]);
    await bucket.check();
    await conversions.check();
    return conversions.counts;
  } finally {
    await bucket.close();
  }
}

const covered = new Set<string>();

itRandom(
  'loses no blob, brings none back, and frees all chunks',
  4,
  async (random) => {
    const counts = await convert(random, random.seed % 4 === 0);
    for (const [name, count] of Object.entries(counts)) if (count > 0) covered.add(name);
  },
  () => expect([...covered].sort()).toEqual(['chunked', 'collected', 'compressed', 'rebuilt']),
);

it('finds a planted bug: the read watermark is ignored', async () => {
  const live = async (random: SeededRandom) => void (await convert(random, true, 'objects are deleted immediately'));
  expect(await findPlantedBug(51, live)).toBeDefined();
});
