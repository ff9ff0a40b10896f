// A cache that has never had names accepts its losses by itself. Any other store waits for an operator.

import { hash, randomBytes } from 'node:crypto';
import { readdir, rm, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { ProgressFile } from '../../../src/lib/log/progress-file.js';
import { encodeTarget } from '../../../src/names/cache-key/target.js';
import type { ServerConfig } from '../../../src/server/config/config.js';
import { withOfflineAccounts } from '../../../src/server/offline/offline-accounts.js';
import { compressibleBytes } from '../../support/content/converted-blobs.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { startTestServer, type TestServer, testDirectory } from '../../support/servers/tiers.js';
import { seededRandom } from '../../support/simulation/random.js';
import { openStoreIn } from '../../support/stores/local-store.js';

const cache = { bytesMax: 8 * 2 ** 20, keepSeconds: 3600, whenFull: 'evict' } as const;
const plain = { cache: undefined };

async function serving<T>(data: string, work: (server: TestServer) => Promise<T>, settings: object = {}): Promise<T> {
  const all: Partial<ServerConfig> = { data, cache, gateways: ['http', 'lfs'], workers: 0, ...settings };
  const server = await startTestServer(all);
  return work(server).finally(() => server.server.close());
}

async function fill(server: TestServer, count = 10): Promise<void> {
  for (let index = 0; index < count; index++)
    await server.put(`/cache/ccache/${randomBytes(8).toString('hex')}`, randomBytes(200_000));
}

async function conditionsOf(server: TestServer, token?: string): Promise<string[]> {
  const { conditions } = JSON.parse(String(await server.get('/api/v1/health', token))).data;
  return (conditions as { code: string; part: string }[]).filter(({ part }) => part === 'gc').map(({ code }) => code);
}

const segments = async (data: string) =>
  (await readdir(join(data, 'log'))).filter((name) => name.endsWith('.log')).map((name) => join(data, 'log', name));
const loseSegment = async (data: string) => rm((await segments(data)).at(-2)!);
const loseMetadata = (data: string) => rm(join(data, 'meta'), { recursive: true });
const damageMetadata = (data: string) => writeFile(join(data, 'meta/CURRENT'), 'damaged');
const cairn = async ({ url }: TestServer, ...args: string[]) =>
  expect(await runCairn(args, { server: url, input: 'content' })).toMatchObject({ code: 0 });

it.each([
  { loss: 'a log file', lose: loseSegment },
  { loss: 'the end of its log', lose: async (data: string) => truncate((await segments(data)).at(-1)!, 4100) },
  { loss: 'its log', lose: (data: string) => rm(join(data, 'log'), { recursive: true }) },
  { loss: 'its metadata', lose: loseMetadata },
  { loss: 'a part of its metadata', lose: damageMetadata },
])('a full cache without names keeps evicting after the loss of $loss, and reports it', async ({ lose }) => {
  const data = await testDirectory();
  await serving(data, (server) => fill(server, 45));
  await lose(data);
  await serving(data, async (server) => {
    expect(await conditionsOf(server)).toEqual(['loss_accepted']);
    await fill(server, 45);
  });
  expect(await serving(data, conditionsOf)).toEqual([]);
});

it('keeps the chunks of its values when it accepts new metadata', async () => {
  const data = await testDirectory();
  const bytes = Buffer.from(compressibleBytes(seededRandom(1), 2_500_000));
  await serving(
    data,
    async (server) => {
      await server.put('/cache/ccache/a', bytes);
      await server.put('/cache/ccache/b', Buffer.concat([bytes, randomBytes(9)]));
      await cairn(server, 'gc');
    },
    plain,
  );
  await serving(data, async () => {});
  await loseMetadata(data);
  await serving(data, async (server) => {
    await cairn(server, 'gc');
    expect(Buffer.from(await (await server.request('/cache/ccache/a')).arrayBuffer())).toEqual(bytes);
  });
});

describe.each([
  { loss: 'log_lost', lose: loseSegment },
  { loss: 'metadata_distrusted', lose: loseMetadata },
])('a cache stays in $loss', ({ loss, lose }) => {
  const putFile = (server: TestServer) => cairn(server, 'file', 'put', '-', '--name', 'a');
  it.each<{ past: string; prepare(data: string): Promise<unknown> }>([
    { past: 'a file', prepare: (data) => serving(data, putFile) },
    { past: 'a file while it was no cache', prepare: (data) => serving(data, putFile, plain) },
    {
      past: 'a git-lfs object that is deleted',
      async prepare(data) {
        await serving(data, async (server) => {
          const path = `/lfs/art/objects/${hash('sha256', 'x')}`;
          await server.put(path, 'x');
          expect(await server.status(path, { method: 'DELETE' })).toBeLessThan(300);
        });
        await serving(data, async () => {});
      },
    },
    { past: 'no record of its past', prepare: (data) => rm(join(data, 'no-names'), { force: true }) },
    {
      past: 'an alias of 0.2.0, which may name a git-lfs object',
      async prepare(data) {
        await rm(join(data, 'no-names'), { force: true });
        const store = await openStoreIn(data);
        const { digest } = await store.write(randomBytes(9));
        await store.keyRecords.write([{ key: digestBlob(randomBytes(9)).hash, bytes: encodeTarget(digest) }]);
        await store.close();
        await serving(data, async () => {});
      },
    },
  ])('if it has had $past', async ({ prepare }) => {
    const data = await testDirectory();
    await serving(data, fill);
    await prepare(data);
    await lose(data);
    expect([await serving(data, conditionsOf), await serving(data, conditionsOf)]).toEqual([[loss], [loss]]);
  });
});

it('does not accept the loss of metadata that an older release has changed', async () => {
  const data = await testDirectory();
  await serving(data, fill);
  const reached = new ProgressFile(join(data, 'metadata-reached'), () => expect.unreachable());
  reached.record(1000);
  reached.close();
  await loseMetadata(data);
  for (const _ of [1, 2]) expect(await serving(data, conditionsOf)).toEqual(['metadata_distrusted']);
});

it('a cache with accounts accepts a loss in its log, and stays closed without them', async () => {
  const data = await testDirectory();
  await serving(data, fill);
  const { token } = await withOfflineAccounts({ data, make: false }, async (admin) => {
    await admin.addAccount({ name: 'root', roles: ['admin'] });
    return admin.createToken({ account: 'root' });
  });
  await loseSegment(data);
  expect(await serving(data, (server) => conditionsOf(server, token))).toEqual(['loss_accepted']);
  await damageMetadata(data);
  await expect(serving(data, fill)).rejects.toMatchObject({ code: 'corrupt' });
  await loseMetadata(data);
  await expect(serving(data, fill)).rejects.toMatchObject({ code: 'failed_precondition' });
});
