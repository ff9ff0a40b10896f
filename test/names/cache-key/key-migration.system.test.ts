// The migration in real servers, which are killed while it runs.

import { hash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { concurrently } from '../../../src/base/async/concurrently.js';
import { encodeCacheKey, recordKeyOf } from '../../../src/names/cache-key/cache-key.js';
import { startCairnServer } from '../../support/processes/cairn-process.js';
import { seededRandom } from '../../support/simulation/random.js';
import { openStoreIn, withDirectory } from '../../support/stores/local-store.js';

it('serves every old result and blob after kill -9 at random points', () =>
  withDirectory(async (data) => {
    const values = Array.from({ length: 1500 }, (_, index) => `value ${index}`);
    const keysOf = (value: string) => [`ac/${hash('sha256', value)}`, `old/cas/${hash('sha256', value)}`];
    const store = await openStoreIn(data);
    await concurrently(values, 256, undefined, async (value) => {
      const { digest: blob } = await store.write(Buffer.from(value), { collectable: true });
      const cacheKeys = keysOf(value).map((key) => ({ namespace: 'http/team', key, blob, details: {}, writtenAt: 1 }));
      await store.keyRecords.write(cacheKeys.map((each) => ({ key: recordKeyOf(each), bytes: encodeCacheKey(each) })));
    });
    await store.close();
    const start = () => startCairnServer(['--data', data, '--gateway', 'http'], { ownProcess: true });
    const random = seededRandom(1);
    for (let round = 0; round < 4; round++) {
      const server = await start();
      await sleep(random.bytes(1)[0]);
      await server.stop('SIGKILL');
    }
    const server = await start();
    try {
      const read = async (key: string) => (await fetch(`${server.url}/cache/team/${key}`)).text();
      const isWhole = async (value: string) =>
        (await Promise.all(keysOf(value).map(read))).every((text) => text === value);
      const lostCount = async () => (await concurrently(values, 8, undefined, isWhole)).filter((each) => !each).length;
      await expect.poll(lostCount, { timeout: 60_000 }).toBe(0);
    } finally {
      await server.stop();
    }
  }));
