import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { emptyDigest } from '../../../src/base/digest.js';
import { serverConfig } from '../../../src/server/config/config.js';
import { startServer } from '../../../src/server/server.js';
import { Leases, shareLeases } from '../../../src/store/eviction/leases.js';
import { readLeases, saveLeases } from '../../../src/store/eviction/leases-file.js';
import { restoreLeases } from '../../../src/store/eviction/saved-leases.js';

let data: string;

beforeEach(async () => {
  data = await mkdtemp(join(tmpdir(), 'cairn-open-cache-'));
});
afterEach(() => rm(data, { recursive: true }));

const start = () =>
  startServer(
    serverConfig({
      data,
      logLevel: 'silent',
      listen: [{ protocol: 'all', host: '127.0.0.1', port: 0 }],
      cache: { bytesMax: 2 ** 30, keepSeconds: 60 },
    }),
  );

it('modifies nothing in a directory that is not a store', async () => {
  await writeFile(join(data, 'promises'), 'to myself');
  await expect(start()).rejects.toMatchObject({ code: 'failed_precondition' });
  expect(await readFile(join(data, 'promises'), 'utf8')).toBe('to myself');
});

it('saves its leases when it stops, and loads them when it starts', async () => {
  for (let round = 0; round < 2; round++) {
    const server = await start();
    expect(await readdir(data)).not.toContain('promises');
    await server.close();
    expect(await readdir(data)).toContain('promises');
  }
});

it('preserves the expiry of leases, and discards them if the file is damaged', async () => {
  const before = shareLeases(60);
  const leases = new Leases(before);
  for (let second = 0; second < 100; second++) leases.advanceClock();
  leases.grant([emptyDigest.hash]);
  const endAfter = async () => {
    const saved = await readLeases(data);
    if (saved === undefined) return undefined;
    const after = new Leases(shareLeases(60));
    restoreLeases(after, saved);
    return [after.now, after.expiryOf(emptyDigest.hash)];
  };
  await saveLeases(data, before);
  expect(await endAfter()).toEqual([100, 161]);
  await saveLeases(data, before);
  await writeFile(join(data, 'promises'), 'x', { flag: 'r+' });
  expect(await endAfter()).toBeUndefined();
});
