import { expect, it } from 'vitest';
import { nodeStats } from '../../src/cluster/node-stats.js';

it.each([
  { name: "a store's capacity is that of its disk", bytesMax: undefined, capacityBytes: 1010 },
  { name: "a cache's capacity is its size limit", bytesMax: 100, capacityBytes: 100 },
])('$name', async ({ bytesMax, capacityBytes }) => {
  const stats = nodeStats({
    store: { usage: async () => ({ blobs: 1, bytes: 10 }) },
    freeBytes: async () => 1000,
    connections: async () => 0,
    bytesMax,
    streams: { publishedCount: 0 },
  });
  expect(await stats()).toMatchObject({ capacityBytes, usedBytes: 10 });
});
