// A server stops within its deadline while a service that it depends on does not respond. The test moves the server's clock up
// to the deadline and no further, so a step that waits for anything later never ends.

import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { type Clock, systemClock } from '../../src/base/clock.js';
import { shutdownBucketMilliseconds } from '../../src/server/backend/open-bucket.js';
import { openStorage } from '../../src/server/backend/open-storage.js';
import { type ServerConfig, serverConfig } from '../../src/server/config/config.js';
import { startServer } from '../../src/server/server.js';
import { shutdownMillisecondsMax } from '../../src/server/shutdown-deadline.js';
import type { LocalProcess } from '../../tools/processes/local-process.js';
import { MemoryObjectStore } from '../support/bucket/memory-object-store.js';
import { etcdProgram, startEtcd } from '../support/metadata/etcd.js';
import { type Postgres, postgresPrograms, startPostgres } from '../support/metadata/postgres.js';
import { startCuttingProxy } from '../support/network/cutting-proxy.js';
import { describeWith } from '../support/runner/shared.js';
import { startTestServer, testDirectory } from '../support/servers/tiers.js';

/** Follows the system's clock until the first `advance`. */
class StoppableClock implements Clock {
  readonly #alarms = new Set<{ readonly at: number; readonly callback: () => void }>();
  #stoppedAt: number | undefined;
  now = () => systemClock.now();
  monotonic = () => this.#stoppedAt ?? systemClock.monotonic();

  after(milliseconds: number, callback: () => void): () => void {
    const alarm = { at: this.monotonic() + milliseconds, callback };
    this.#alarms.add(alarm);
    const isDue = () => this.#stoppedAt === undefined || milliseconds <= 0;
    const cancel = systemClock.after(milliseconds, () => isDue() && this.#alarms.delete(alarm) && callback());
    return () => {
      cancel();
      this.#alarms.delete(alarm);
    };
  }

  advance(milliseconds: number): void {
    this.#stoppedAt = this.monotonic() + milliseconds;
    for (const alarm of [...this.#alarms])
      if (alarm.at <= this.#stoppedAt && this.#alarms.delete(alarm)) alarm.callback();
  }
}

async function start(settings: Partial<ServerConfig>) {
  const clock = new StoppableClock();
  const listen = [{ protocol: 'all', host: '127.0.0.1', port: 0 }] as const;
  const data = settings.data ?? (await testDirectory());
  const config = serverConfig({ listen, workers: 0, logLevel: 'silent', drainMilliseconds: 0, ...settings, data });
  const server = await startServer(config, openStorage, clock);
  const { url } = server.listeners[0]!;
  return {
    data,
    server,
    url,
    put: (body: string) => fetch(`${url}/blobs`, { method: 'POST', body, headers: { connection: 'close' } }),
    async stopByDeadline() {
      clock.advance(0);
      const after = vi.spyOn(clock, 'after');
      const closing = server.close();
      // The drain of an idle server takes no time, however long it may take.
      await expect.poll(() => after.mock.calls.map(([delay]) => delay)).toContain(shutdownMillisecondsMax);
      // The bucket's timer starts in the step that passes the deadline.
      for (let at = 0; at <= shutdownMillisecondsMax + shutdownBucketMilliseconds; at += 100) {
        await delay(1);
        clock.advance(100);
      }
      await closing;
    },
  };
}

function bucketOf(objects: MemoryObjectStore): ServerConfig['bucket'] {
  return { url: 's3://test/cairn', cacheBytesMax: 0, objects };
}

/** Returns a store whose objects outlive a server. */
function lastingObjects(): MemoryObjectStore {
  const objects = new MemoryObjectStore();
  vi.spyOn(objects, 'close').mockResolvedValue();
  return objects;
}

async function expectStopWithout(database: LocalProcess, fault: 'kill' | 'freeze', settings: Partial<ServerConfig>) {
  const first = await start({ ...settings, drainMilliseconds: 30_000 });
  const location = (await first.put('acknowledged')).headers.get('location')!;
  await database[fault]();
  try {
    await first.stopByDeadline();
  } finally {
    await (fault === 'kill' ? database.start() : database.thaw());
  }
  const second = await start({ ...settings, data: first.data });
  onTestFinished(() => second.server.close());
  expect(await (await fetch(`${second.url}/${location}`)).text()).toBe('acknowledged');
}

describeWith('PostgreSQL', 'PostgreSQL', postgresPrograms, (programs) => {
  let postgres: Postgres;
  beforeAll(async () => {
    postgres = await startPostgres(programs);
  });
  afterAll(() => postgres.stop());

  it('a server on a bucket stops while the database is down, and loses nothing', async () => {
    const bucket = bucketOf(lastingObjects());
    await expectStopWithout(postgres.server, 'kill', { meta: 'postgres', postgres: postgres.url, bucket });
  });

  it('so does a server with its blobs on its disk while the database hangs', async () => {
    await expectStopWithout(postgres.server, 'freeze', {
      meta: 'postgres',
      postgres: postgres.url,
      postgresSchema: 'disk',
    });
  });
});

describeWith('etcd', 'etcd', etcdProgram, (program) => {
  it('a server on a bucket stops while the database hangs, and loses nothing', async () => {
    const { members, endpoints, stop } = await startEtcd(program, 1);
    onTestFinished(stop);
    await expectStopWithout(members[0]!, 'freeze', {
      meta: 'etcd',
      etcd: endpoints,
      bucket: bucketOf(lastingObjects()),
    });
  });
});

it('a server stops while its bucket hangs during an upload', async () => {
  const objects = new MemoryObjectStore();
  const { put, stopByDeadline } = await start({ bucket: bucketOf(objects) });
  const closed = new Promise<void>((resolve) => vi.spyOn(objects, 'close').mockImplementation(async () => resolve()));
  const putNow = objects.put.bind(objects);
  const hanging = vi.spyOn(objects, 'put').mockImplementation((...object) => closed.then(() => putNow(...object)));
  const upload = put('x'.repeat(50_000)).catch(() => {});
  await expect.poll(() => hanging.mock.calls.some(([, pieces]) => Buffer.concat(pieces).length > 40_000)).toBe(true);
  await stopByDeadline();
  await upload;
});

it('a tier stops while its upstream hangs during a request', async () => {
  const central = await startTestServer({});
  const link = await startCuttingProxy(central.url);
  onTestFinished(() => link.close());
  const cache = { bytesMax: 2 ** 30, keepSeconds: 1, whenFull: 'evict' } as const;
  const { url, stopByDeadline } = await start({ upstream: { urls: [link.url] }, cache });
  link.bytesUntilStall = -1;
  const read = fetch(`${url}/blobs/blake3:${'ab'.repeat(32)}`).catch(() => {});
  await delay(100);
  await stopByDeadline();
  await read;
});
