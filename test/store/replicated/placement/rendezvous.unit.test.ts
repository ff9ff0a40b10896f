// The node with the lowest draw gets a partition, so draws must be independent even for similar node ids and
// partitions.

import { expect, it } from 'vitest';
import { draw, nameSeed } from '../../../../src/store/replicated/placement/rendezvous.js';

it('chooses nodes in proportion to their weights', () => {
  const nodes = Array.from({ length: 10 }, (_, i) => ({ seed: nameSeed(`node-${i}`), weight: i < 5 ? 1 : 3 }));
  const chosen = new Array<number>(nodes.length).fill(0);
  const partitions = 20_000;
  for (let partition = 0; partition < partitions; partition++) {
    const draws = nodes.map(({ seed, weight }) => draw(seed, partition, weight));
    chosen[draws.indexOf(Math.min(...draws))]!++;
  }
  const shares = chosen.map((count, i) => (20 * count) / (partitions * nodes[i]!.weight));
  // Five standard deviations of the lighter nodes.
  expect(shares.filter((share) => Math.abs(share - 1) > 0.16)).toEqual([]);
});
