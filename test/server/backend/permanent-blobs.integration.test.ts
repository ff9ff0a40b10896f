import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { type ServerConfig, serverConfig } from '../../../src/server/config/config.js';
import { MemoryObjectStore } from '../../support/bucket/memory-object-store.js';
import { freePorts } from '../../support/network/free-ports.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { startTestServer, type TestServer, testDirectory } from '../../support/servers/tiers.js';

type Settings = Partial<ServerConfig>;

const limit = (bytesMax: number, evictsExisting?: boolean): Settings => ({
  cache: { bytesMax, keepSeconds: 60, evictsExisting },
});
const [plain, cache, gateway]: Settings[] = [{}, limit(2 ** 30), { gateways: ['http'] }] as [
  Settings,
  Settings,
  Settings,
];
const content = Buffer.from('stored for good');
const refusal = { code: 'failed_precondition', message: expect.stringMatching(/ 1 blob .*--evict-existing/) };

const putBlob = (server: TestServer) => server.client().put(content);

describe.each(['disk', 'bucket', 'Raft node'])('on a %s', (backend) => {
  /** Returns a function that starts a server on one store, calls `use`, and stops the server. */
  async function newStore() {
    const [data, objects] = [await testDirectory(), new Map<string, Uint8Array>()];
    const listen = { host: '127.0.0.1', port: (await freePorts(1))[0]! };
    const node: Settings = { meta: 'raft', raft: { ...serverConfig().raft, listen } };
    return async (settings: Settings | undefined, use?: (server: TestServer) => Promise<unknown>) => {
      const bucket = { url: 's3://test', cacheBytesMax: 2 ** 24, objects: new MemoryObjectStore(objects) };
      const server = await startTestServer({
        data,
        workers: 0,
        ...(backend === 'bucket' && { bucket }),
        ...(backend === 'Raft node' && node),
        ...settings,
      });
      await use?.(server);
      await server.server.close();
    };
  }

  it('refuses a size limit for permanent blobs, until one start allows their eviction', async () => {
    const run = await newStore();
    await run(plain, putBlob);
    await expect(run(limit(1))).rejects.toMatchObject(refusal);
    await run(gateway, async (server) => {
      expect(await server.client().stat([digestBlob(content).hash])).toMatchObject([{ size: content.length }]);
    });
    await expect(run(cache)).rejects.toMatchObject(refusal);
    await run(limit(2 ** 30, true));
    await run(cache);
    await run(plain);
    await expect(run(cache)).rejects.toMatchObject(refusal);
  });

  it.each([
    { name: 'a new cache, and another size', first: cache },
    { name: 'a server that had gateways', first: gateway },
  ])('needs no flag for $name', async ({ first }) => {
    const run = await newStore();
    await run(first, putBlob);
    await run(limit(2 ** 29));
  });

  it('needs no flag for a store that has only names, nor later for the blobs of that cache', async () => {
    const [run, folder] = [await newStore(), join(await testDirectory(), 'site')];
    await mkdir(folder);
    await writeFile(join(folder, 'page'), 'a page');
    await run(plain, async (server) => {
      await server.put('/files/report', 'a report');
      expect(await runCairn(['sync', folder, '--name', 'site'], { server: server.url })).toMatchObject({ code: 0 });
    });
    await run(cache, putBlob);
    await run(cache);
  });
});
