// What an interrupted delta of a large file costs, through the command and each library, and beside the last release.

import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { mib } from '../../src/base/units.js';
import { FileClient } from '../../src/client/client.js';
import { MemoryObjectStore } from '../support/bucket/memory-object-store.js';
import { useCluster } from '../support/cluster/shared-cluster.js';
import { noise } from '../support/content/edits.js';
import { type CuttingProxy, startCuttingProxy } from '../support/network/cutting-proxy.js';
import { finished, runCairn, spawnCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { compileRelease, findRelease } from '../support/releases/released-program.js';
import { describeWith } from '../support/runner/shared.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { serve } from '../support/servers/served.js';
import { testDirectory } from '../support/servers/tiers.js';
import { installed } from './toolchains.js';
import { type Transfer, transferClients } from './transfer-clients.js';

const directory = suiteDirectory('resumed-deltas');
const path = join(directory, 'local');
const clients = transferClients.filter(({ client }) => client !== 'browser');
let seed = 0;

afterAll(() => rmSync(path, { force: true }));

/** Each has 80 new MiB. `stored` is the name under which the server has the rest, and `sharedFirst` MiB of it come first. */
const shapes = {
  'by chunks': {
    stored: 'other',
    sharedFirst: 20,
    join: (old: Buffer, fresh: Buffer) => [old.subarray(0, 20 * mib), fresh],
  },
  'by chunks that come last': { stored: 'other', sharedFirst: 0, join: (old: Buffer, fresh: Buffer) => [fresh, old] },
  'against a base': {
    stored: 'new',
    sharedFirst: 50,
    join: (old: Buffer, fresh: Buffer) => [old.subarray(0, 50 * mib), fresh, old.subarray(50 * mib)],
  },
};
type Shape = keyof typeof shapes;

function filesAt(url: string): FileClient {
  const files = new FileClient({ addresses: [url], delta: false });
  onTestFinished(() => files.close());
  return files;
}

async function proxyOf(url: string): Promise<CuttingProxy> {
  const proxy = await startCuttingProxy(url);
  onTestFinished(() => proxy.close());
  return proxy;
}

async function startServer(data: string, options: Parameters<typeof startCairnServer>[1] = {}) {
  const server = await startCairnServer(['--data', data], { ownProcess: true, ...options });
  onTestFinished(async () => void (await server.stop()));
  return server;
}

/** Stores the old content, and writes the local file. Returns a function that checks the outcome of its upload as `new`. */
async function prepare(url: string, shape: Shape, folder = ''): Promise<(url: string) => Promise<void>> {
  const [old, fresh] = [noise(++seed, 100 * mib), noise(++seed, 80 * mib)];
  await filesAt(url).upload(folder + shapes[shape].stored, old);
  const bytes = Buffer.concat(shapes[shape].join(old, fresh));
  writeFileSync(path, bytes);
  return async (at) => {
    const files = filesAt(at);
    expect(bytes.equals(await files.download(`${folder}new`))).toBe(true);
    expect((await files.info(`${folder}new`)).version).toBe(shapes[shape].stored === 'new' ? 2 : 1);
    expect(await files.listUploadSessions({ name: `${folder}new` })).toEqual([]);
  };
}

/** Lets an upload send 60 MiB. Then it loses its server for good, and can clean up nothing. */
async function interrupt(
  url: string,
  shape: Shape,
  upload: (url: string) => Promise<unknown>,
  name = 'new',
): Promise<void> {
  const proxy = await proxyOf(url);
  proxy.stallAfterBytesToServer = 60 * mib;
  const failing = expect(upload(proxy.url)).rejects.toThrow();
  await expect.poll(() => proxy.bytesToServer).toBeGreaterThan(59.5 * mib);
  await breakLater(proxy);
  await failing;
  const files = filesAt(url);
  const savedBytes = async () => (await files.listUploadSessions({ name }))[0]?.uploadedSize;
  await expect.poll(savedBytes).toBeGreaterThan((shapes[shape].sharedFirst + 50) * mib);
}

/** A stalled link breaks later, so the server can read what has arrived. A link that breaks at once may lose one window. */
async function breakLater(proxy: CuttingProxy): Promise<void> {
  proxy.refuses = true;
  await setTimeout(2000);
  proxy.cutAll();
}

async function sentBy(url: string, upload: (url: string) => Promise<unknown>): Promise<number> {
  const proxy = await proxyOf(url);
  await upload(proxy.url);
  return proxy.bytesToServer;
}

for (const { client, needs, prepare: prepareClient } of clients) {
  describeWith(client, needs, installed(needs), () => {
    let transfer: Transfer;
    const put = (url: string) => transfer(url, ['put', 'new', path]);
    beforeAll(async () => {
      transfer = await prepareClient();
    });

    it.each(Object.keys(shapes) as Shape[])(
      'continues an upload %s in a new run, after a crash of the server',
      async (shape) => {
        const data = await testDirectory();
        const first = await startServer(data);
        const expectStored = await prepare(first.url, shape);
        await interrupt(first.url, shape, put);
        await first.stop('SIGKILL');
        const { url } = await startServer(data);
        expect((await runCairn(['gc'], { server: url })).code).toBe(0);
        expect(await sentBy(url, put)).toBeLessThanOrEqual(30 * mib);
        await expectStored(url);
      },
    );

    it.each(['by chunks', 'against a base'] as const)(
      'uploads %s on a link that breaks every 50 MiB',
      async (shape) => {
        const { url } = await startServer(await testDirectory());
        const expectStored = await prepare(url, shape);
        const proxy = await proxyOf(url);
        proxy.cutAfterBytesToServer = 50 * mib;
        await put(proxy.url);
        expect(proxy.bytesToServer).toBeLessThanOrEqual(100 * mib);
        await expectStored(url);
      },
    );

    it('makes the server fetch little from its bucket for a near copy under a new name', async () => {
      let fetchedBytes = 0;
      const objects = new (class extends MemoryObjectStore {
        override async get(...args: Parameters<MemoryObjectStore['get']>) {
          const bytes = await super.get(...args);
          fetchedBytes += bytes?.length ?? 0;
          return bytes;
        }
      })();
      const bucket = { url: 's3://test', cacheBytesMax: 16 * mib, objects };
      const { server, url } = await serve(undefined, { data: await testDirectory(), bucket });
      onTestFinished(() => server.close());
      const old = noise(++seed, 256 * mib);
      await filesAt(url).upload('other', old);
      // The server reads the first upload again to pack it.
      await server.runTasks(60);
      const bytes = Buffer.concat([old, Buffer.from('more')]);
      writeFileSync(path, bytes);
      fetchedBytes = 0;
      expect(await sentBy(url, put)).toBeLessThan(3 * mib);
      expect(fetchedBytes).toBeLessThanOrEqual(30 * mib);
      expect(bytes.equals(await filesAt(url).download('new'))).toBe(true);
    });
  });
}

describe('three replicas', () => {
  const cluster = useCluster();

  for (const { client, needs, prepare: prepareClient } of clients) {
    describeWith(client, needs, installed(needs), () => {
      it.each(['by chunks', 'against a base'] as const)(
        'continues an upload %s through another node',
        async (shape) => {
          const [first, second] = cluster().group.urls as [string, string];
          const [transfer, folder] = [await prepareClient(), `${client} ${shape}/`];
          const put = (url: string) => transfer(url, ['put', `${folder}new`, path]);
          const expectStored = await prepare(first, shape, folder);
          await interrupt(first, shape, put, `${folder}new`);
          expect(await sentBy(second, put)).toBeLessThanOrEqual(30 * mib);
          await expectStored(second);
        },
      );
    });
  }

  it('fails over within one run of the command', async () => {
    const [first, second] = cluster().group.urls as [string, string];
    const expectStored = await prepare(first, 'by chunks', 'failover/');
    const proxies = [await proxyOf(first), await proxyOf(second)] as const;
    for (const proxy of proxies) proxy.stallAfterBytesToServer = 60 * mib;
    const server = proxies.map(({ url }) => url).join();
    const putting = finished(spawnCairn(['file', 'put', path, '--name', 'failover/new'], { server }));
    const busy = () => proxies.find(({ bytesToServer }) => bytesToServer > 59.5 * mib);
    await expect.poll(busy).toBeDefined();
    await breakLater(busy()!);
    expect(await putting).toMatchObject({ code: 0 });
    expect(proxies[0].bytesToServer + proxies[1].bytesToServer).toBeLessThanOrEqual(100 * mib);
    await expectStored(second);
  });
});

describeWith('the command of the last release', 'the whole git history', findRelease('0.11.0'), (release) => {
  const command = async (server: string, program?: string) => {
    const args = ['file', 'put', path, '--name', 'new'];
    const { code, stderr } = await runCairn(args, { server, ownProcess: true, ...(program && { program }) });
    if (code !== 0) throw new Error(stderr);
  };

  it.each(['by chunks', 'against a base'] as const)('uploads %s', async (shape) => {
    const [{ url }, program] = [await startServer(await testDirectory()), await compileRelease(release)];
    const expectStored = await prepare(url, shape);
    await command(url, program);
    await expectStored(url);
  });

  it('continues the session that a delta has begun, also on a server of that release', async () => {
    const [data, program] = [await testDirectory(), await compileRelease(release)];
    const first = await startServer(data);
    const expectStored = await prepare(first.url, 'by chunks');
    await interrupt(first.url, 'by chunks', command);
    await first.stop();
    const { url } = await startServer(data, { program });
    expect(await sentBy(url, (proxy) => command(proxy, program))).toBeLessThanOrEqual(30 * mib);
    await expectStored(url);
  });
});
