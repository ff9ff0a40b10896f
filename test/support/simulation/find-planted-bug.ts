// Runs a simulation with successive seeds until one exposes a planted bug.

import { type SeededRandom, seededRandom } from './random.js';

/** Any change to the order of events changes what a seed does. A search this short is not worth an edit. */
const quietMissesCountMax = 3;

/**
 * Returns the first run's error or result that is not undefined. `seed` should expose the bug, since a search can take
 * long. If a code change makes the search long, the new seed is printed.
 */
export async function findPlantedBug(
  seed: number,
  live: (random: SeededRandom) => Promise<unknown>,
  seedsCountMax = 300,
): Promise<unknown> {
  for (let tried = 0; tried < seedsCountMax; tried++) {
    const found = await live(seededRandom(seed + tried)).catch((error: unknown) => error);
    if (found === undefined) continue;
    if (tried > quietMissesCountMax)
      process.stderr.write(`the planted bug is shown by seed ${seed + tried}, and not by ${seed}\n`);
    return found;
  }
  return undefined;
}
