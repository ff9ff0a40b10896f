// In every deployment, a verified range costs about its length once the outboard exists. All servers run in this process,
// so the kernel's count of the bytes that it has read covers their files and sockets.

import { existsSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { sliceType } from '../../src/api/http/read-slice.js';
import { hashHex } from '../../src/base/digest.js';
import { storeLimits } from '../../src/base/limits/store.js';
import { hashBytes } from '../../src/lib/blake3/hasher.js';
import { serverConfig } from '../../src/server/config/config.js';
import { outboardPath } from '../../src/store/cas/outboards/outboard-paths.js';
import { MemoryObjectStore } from '../support/bucket/memory-object-store.js';
import { sliceOf } from '../support/content/slices.js';
import { freePorts } from '../support/network/free-ports.js';
import { lowerLimits } from '../support/runner/lower-limits.js';
import { describeWith } from '../support/runner/shared.js';
import { startTestServer, startTier, type TestServer } from '../support/servers/tiers.js';
import { seededRandom } from '../support/simulation/random.js';

const mib = 2 ** 20;
const blob = Buffer.from(seededRandom(5).bytes(3 * mib));
const path = `/blobs/${hashHex(hashBytes(blob))}`;
const counters = '/proc/self/io';
const bytesRead = () => Number(/rchar: (\d+)/.exec(readFileSync(counters, 'utf8'))![1]);

async function costOfRange(server: TestServer, start: number): Promise<number> {
  const end = start + 4096;
  const before = bytesRead();
  const response = await server.request(path, { headers: { accept: sliceType, range: `bytes=${start}-${end - 1}` } });
  const slice = Buffer.from(await response.arrayBuffer());
  const cost = bytesRead() - before;
  expect(slice.equals(await sliceOf(blob, { start, end }))).toBe(true);
  return cost;
}

/** Polls, because the count includes background work. Without an outboard, every attempt reads the whole blob. */
async function expectCheapRanges(server: TestServer): Promise<void> {
  await expect.poll(() => costOfRange(server, 0)).toBeGreaterThan(0);
  await expect.poll(() => costOfRange(server, 2 * mib)).toBeLessThanOrEqual(mib);
}

/** By default, only the second node has a worker. */
async function clusterWithBlob({ method = 'PUT', workers = [0, 1] } = {}): Promise<TestServer[]> {
  const ports = await freePorts(2);
  const initialMembers = ports.map((port, at) => ({ name: `n${at}`, address: `127.0.0.1:${port}` }));
  const nodes = await Promise.all(
    ports.map((port, at) => {
      const raft = { ...serverConfig({}).raft, listen: { host: '127.0.0.1', port }, initialMembers };
      return startTestServer({ meta: 'raft', nodeId: `n${at}`, raft, workers: workers[at]! });
    }),
  );
  const put = { method, body: blob, headers: { 'cairn-copies': '2' } };
  await expect
    .poll(() => nodes[1]!.status(method === 'PUT' ? path : '/blobs', put), { interval: 500 })
    .toBeLessThan(300);
  return nodes;
}

describeWith(
  'a second verified range of 4 KiB reads at most 1 MiB',
  counters,
  existsSync(counters) || undefined,
  () => {
    it('on a server with a worker, and on its tiers with and without a copy', async () => {
      const central = await startTestServer({ workers: 1, gateways: ['http'] });
      await central.put(path, blob);
      await expectCheapRanges(central);
      for (const bytesMax of [64 * mib, 2 * mib]) {
        await expectCheapRanges(await startTier({ urls: [central.url] }, { cache: { bytesMax, keepSeconds: 1 } }));
      }
    });

    it.each([0, 1])('on a bucket with %i workers', async (workers) => {
      const bucket = { url: 's3://test', cacheBytesMax: 64 * mib, objects: new MemoryObjectStore() };
      const server = await startTestServer({ bucket, workers });
      await server.put(path, blob);
      await expectCheapRanges(server);
    });

    it('on cluster nodes with and without a worker', async () => {
      const nodes = await clusterWithBlob();
      for (const node of nodes) await expectCheapRanges(node);
    });
  },
);

it('a worker writes the outboard during the upload', async () => {
  const server = await startTestServer({ workers: 1 });
  const huge = new Uint8Array(storeLimits.lazyOutboardBlobBytesMax + 1);
  const hash = hashBytes(huge);
  await server.put(`/blobs/${hashHex(hash)}`, huge);
  expect(existsSync(outboardPath(server.data, hash))).toBe(true);
});

it.each(['PUT', 'POST'])('every replica writes the outboard of a large blob from a %s', async (method) => {
  // The lower limit does not reach workers.
  lowerLimits(storeLimits, { lazyOutboardBlobBytesMax: 2 * mib });
  for (const { data } of await clusterWithBlob({ method, workers: [0, 0] })) {
    // A repair may overtake the write while the cluster forms.
    await expect.poll(() => existsSync(outboardPath(data, hashBytes(blob)))).toBe(true);
  }
});
