// A cache whose disk fills up before its size limit does.

import { hash, randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { expect, it, onTestFinished } from 'vitest';
import { makeSmallDisk, smallDisks } from '../support/disk/small-disk.js';
import { describeWith } from '../support/runner/shared.js';
import { startTestServer } from '../support/servers/tiers.js';

const mib = 2 ** 20;

/** Leaves about 20 MiB free, beside a reserve of 8 MiB. */
async function startFull(workers: number, whenFull: 'evict' | 'refuse' = 'evict') {
  const disk = await makeSmallDisk('64m');
  onTestFinished(() => disk.remove());
  const cache = { bytesMax: 2 ** 30, keepSeconds: 3600, whenFull };
  const server = await startTestServer({ data: join(disk.directory, 'data'), cache, workers, gateways: ['http'] });
  const post = (bytes: Buffer<ArrayBuffer>) => server.status('/blobs', { method: 'POST', body: bytes });
  for (let index = 0; index < 36; index++) expect(await post(randomBytes(mib))).toBe(201);
  return { ...server, post, evictedBytes: () => server.metric('cairn_cache_evicted_bytes_total') };
}

describeWith('a cache on a small real disk', 'root and unshare', smallDisks, () => {
  it.each([0, 3])('evicts for an upload that exceeds the free space, with %i workers', async (workers) => {
    const server = await startFull(workers);
    const bytes = randomBytes(30 * mib);
    expect(await server.post(bytes)).toBe(201);
    const path = `/cache/ccache/cas/${hash('sha256', bytes.reverse())}`;
    await server.put(path, bytes);
    expect(await server.status(path)).toBe(200);
  });

  it('evicts for an upload of unknown size', async () => {
    const { url } = await startFull(0);
    const body = Readable.from(Array.from({ length: 18 }, () => randomBytes(mib)));
    expect((await fetch(`${url}/cache/ccache/key`, { method: 'PUT', body, duplex: 'half' })).status).toBe(200);
  });

  it.each([
    { reason: 'the disk is too small', whenFull: 'evict', size: 45 * mib },
    { reason: 'the other blobs are leased', whenFull: 'refuse', size: 30 * mib },
  ] as const)('evicts nothing for an upload that cannot fit, because $reason', async ({ whenFull, size }) => {
    const server = await startFull(0, whenFull);
    expect([await server.post(randomBytes(size)), await server.evictedBytes()]).toEqual([507, 0]);
  });
});
