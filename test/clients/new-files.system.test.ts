// What a large file under a new name costs if the server has its chunks, through the command, each library and fsspec.

import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { kib, mib } from '../../src/base/units.js';
import { connect, FileClient, parseHash } from '../../src/client/client.js';
import type { Chunk } from '../../src/format/chunk/chunk.js';
import { createCutter, defaultChunking } from '../../src/format/chunk/chunking.js';
import { loadManifestNode } from '../../src/format/chunk/manifest-reader.js';
import { WholeChunks } from '../../src/format/delta/chunk-list.js';
import { password } from '../support/access/accounts.js';
import { noise } from '../support/content/edits.js';
import { shardsOf, tensorsOf } from '../support/content/model-weights.js';
import { startCuttingProxy } from '../support/network/cutting-proxy.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { serve } from '../support/servers/served.js';
import { MemoryStore } from '../support/stores/memory-store.js';
import { startRecordingProxy } from './recording-proxy.js';
import { installed } from './toolchains.js';
import { fsspecClient, type Transfer, transferClients } from './transfer-clients.js';

const directory = suiteDirectory('new-files');
const [first] = shardsOf(tensorsOf(1), [0]) as [Buffer];
const tensors = tensorsOf(2);
const models = { next: shardsOf(tensors, [0]), three: shardsOf(tensors, [0, 1, 4]), two: shardsOf(tensors, [0, 2]) };
/** Large enough for the lookup. All but its first chunk is in `stored`. */
const stored = noise(9, 17 * mib);
const shifted = Buffer.concat([Buffer.from('header'), stored]);
const [firstChunk] = new WholeChunks(createCutter(defaultChunking), 2 * mib).push(models.next[0]!);
const pathOf = (model: string, shard = 0) => join(directory, model, `${model}-${shard}.safetensors`);

beforeAll(() => {
  for (const [model, shards] of Object.entries({ ...models, shifted: [shifted] })) {
    mkdirSync(join(directory, model));
    for (const [shard, bytes] of shards.entries()) writeFileSync(pathOf(model, shard), bytes);
  }
});

afterAll(() => rmSync(directory, { recursive: true, force: true }));

async function startServer(content: Uint8Array | undefined, settings: Parameters<typeof serve>[1] = {}) {
  const store = new MemoryStore();
  const { server, url } = await serve(store, settings);
  const files = new FileClient({ addresses: [url], delta: false });
  onTestFinished(async () => {
    files.close();
    await server.close();
  });
  if (content) await files.upload('stored', content);
  const sentBy = async (work: (url: string) => Promise<unknown>) => {
    const proxy = await startCuttingProxy(url);
    await work(proxy.url).finally(proxy.close);
    return proxy.bytesToServer;
  };
  const expectFile = async (name: string, bytes: Buffer) => expect(bytes.equals(await files.download(name))).toBe(true);
  return { store, url, files, sentBy, expectFile };
}

async function command(server: string, ...args: string[]): Promise<void> {
  const { code, stderr } = await runCairn(args, { server, env: { XDG_CACHE_HOME: join(directory, 'cache') } });
  expect(code, stderr).toBe(0);
}

const libraries = transferClients.filter(({ client }) => client !== 'browser' && client !== 'command');

for (const { client, needs, prepare } of [...libraries, fsspecClient]) {
  describeWith(client, needs, installed(needs), () => {
    let transfer: Transfer;
    const putShifted = (url: string) => transfer(url, ['put', 'new', pathOf('shifted')]);

    beforeAll(async () => {
      transfer = await prepare();
    });

    it('sends the changed layer of a checkpoint, and the edges of its shards', async () => {
      const { sentBy, expectFile } = await startServer(first);
      for (const [model, shards] of Object.entries(models)) {
        const steps = shards.map((_, shard) => ['put', `${model}/${shard}`, pathOf(model, shard)] as const);
        expect(await sentBy((url) => transfer(url, ...steps)), model).toBeLessThan((model === 'next' ? 12 : 10) * mib);
        await expectFile(`${model}/${shards.length - 1}`, shards.at(-1)!);
      }
    });

    // The other cases are those of Python's `upload`.
    if (client === 'fsspec') return;

    it('asks about a sample of unrelated content, and then sends it in a session', async () => {
      // The server has one chunk of the sample, as it may have that of empty space.
      const { store, url, expectFile } = await startServer(firstChunk);
      const stat = vi.spyOn(store, 'stat');
      let askedCount = 0;
      const meanwhile = async () => {
        askedCount = stat.mock.calls.flatMap(([hashes]) => hashes).length;
      };
      const proxy = await startRecordingProxy(url, (line) => line.endsWith('/FindMissing') && { meanwhile });
      await transfer(proxy.url, ['put', 'new', pathOf('next')]);
      const calls = proxy.requests.filter(({ line }) => line.includes('/cairn.v1.'));
      expect(calls.map(({ line }) => line.split('/').at(-1))).toEqual(['ListChunks', 'FindMissing']);
      // The whole file has about 140 chunks.
      expect(askedCount).toBeGreaterThan(10);
      expect(askedCount).toBeLessThan(30);
      await expectFile('new', models.next[0]!);
    });

    it.each([
      { kind: 'fastcdc', averageBytes: 16 * kib },
      { kind: 'fixed', chunkBytes: 256 * kib },
    ] as const)('looks in the store if the latest version is unrelated, with $kind chunks', async (chunking) => {
      const { files, sentBy, expectFile } = await startServer(shifted.subarray(0, -kib), { chunking });
      await files.upload('new', noise(10, 4 * mib));
      expect(await sentBy(putShifted)).toBeLessThan(mib);
      await expectFile('new', shifted);
      expect((await files.info('new')).version).toBe(2);
    });

    it('resumes an interrupted upload, whose chunks the lookup finds', async () => {
      const { sentBy, files, expectFile } = await startServer(undefined);
      await (await files.createUploadSession('new', shifted.length)).uploadChunk(shifted.subarray(0, 12 * mib));
      expect(await sentBy(putShifted)).toBeLessThan(6 * mib);
      expect(await files.listUploadSessions()).toEqual([]);
      await expectFile('new', shifted);
    });

    it('sends everything to a server that cannot take stored chunks', async () => {
      const { url, expectFile } = await startServer(stored);
      const proxy = await startRecordingProxy(url, (line) => line.endsWith('/ListChunks') && { refusal: 400 });
      await putShifted(proxy.url);
      expect(proxy.requests.filter(({ line }) => line.endsWith('/Assemble'))).toEqual([]);
      await expectFile('new', shifted);
    });

    it('sends everything if a chunk vanishes after the lookup', async () => {
      const { store, url, files, expectFile } = await startServer(stored);
      const { chunks } = (await loadManifestNode(store, parseHash((await files.info('stored')).manifest!))) as {
        chunks: readonly Chunk[];
      };
      const faults = [{ before: () => store.delete([chunks[20]!.digest.hash]) }];
      const proxy = await startRecordingProxy(url, (line) => line.endsWith('/Assemble') && (faults.pop() ?? false));
      await putShifted(proxy.url);
      expect(faults).toEqual([]);
      await expectFile('new', shifted);
    });

    if (client === 'Node') return;

    it('sends everything for a caller that may only write', async () => {
      const { url, sentBy } = await startServer(stored);
      vi.stubEnv('CAIRN_TOKEN', await writersToken(url));
      onTestFinished(() => void vi.unstubAllEnvs());
      expect(await sentBy(putShifted)).toBeGreaterThan(shifted.length);
    });
  });
}

async function writersToken(url: string): Promise<string> {
  const [anonymous, admin] = [connect(url), connect(url, { user: 'admin', password })];
  onTestFinished(() => {
    anonymous.close();
    admin.close();
  });
  await (await anonymous.accounts()).addAccount({ name: 'admin', password, roles: ['admin'] });
  return (await (await admin.accounts()).createToken({ operations: ['write'] })).token;
}

it('`file put -r` sends the changed layer of a checkpoint, and the edges of its shards', async () => {
  const { sentBy, expectFile } = await startServer(first);
  for (const [model, shards] of Object.entries(models)) {
    const sent = await sentBy((url) => command(url, 'file', 'put', '-r', join(directory, model), '--name', model));
    expect(sent, model).toBeLessThan((model === 'next' ? 12 : 10) * mib);
    await expectFile(`${model}/${model}-0.safetensors`, shards[0]!);
  }
});

it('`file put` sends everything with --no-delta, and for a caller that may only write', async () => {
  const { url, sentBy } = await startServer(stored);
  const put = (...flags: string[]) => sentBy((proxy) => command(proxy, 'file', 'put', pathOf('shifted'), ...flags));
  expect(await put('--name', 'a', '--no-delta')).toBeGreaterThan(shifted.length);
  expect(await put('--name', 'b', '--fail-if-exists')).toBeLessThan(mib);
  expect(await put('--name', 'c', '--token', await writersToken(url))).toBeGreaterThan(shifted.length);
});

it('`sync` takes a removed file as the base of its shards', async () => {
  const { sentBy } = await startServer(undefined);
  const sync = (model: string) => sentBy((url) => command(url, 'sync', join(directory, model), '--name', 'model'));
  await sync('next');
  expect(await sync('three')).toBeLessThan(mib);
});
