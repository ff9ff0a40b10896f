// The trace of the benchmark `full-cache`, on a small cache with workers.

import { expect, it } from 'vitest';
import { compareNeighbor, neighborHitsRatioMin } from '../../bench/noisy-neighbor.js';
import { directoryWithAccounts, startTestServer } from '../support/servers/tiers.js';

const cacheMib = 32;

it('hits beside a noisy neighbor with a quota of a tenth as in a cache that is a tenth smaller', async () => {
  const { beside, alone } = await compareNeighbor({
    cacheBytes: cacheMib * 2 ** 20,
    fillingCount: 20 * cacheMib,
    measuredCount: 28 * cacheMib,
    async open(bytesMax) {
      const { data, root } = await directoryWithAccounts();
      const cache = { bytesMax, keepSeconds: 4 * 3600, whenFull: 'evict' } as const;
      // With compression, the neighbor's uploads would take less than half of their size.
      const settings = { data, cache, workers: 3, compressionAtRest: false };
      const { url, server } = await startTestServer({ ...settings, gateways: ['bazel'] });
      return { url, token: root, close: () => server.close() };
    },
  });
  expect(beside).toBeGreaterThanOrEqual(neighborHitsRatioMin * alone);
});
