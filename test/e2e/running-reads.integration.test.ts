// A read that has begun completes, although its content is deleted or evicted meanwhile.

import { existsSync } from 'node:fs';
import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { ReadHolds } from '../../src/api/trees/read-holds.js';
import { type CairnClient, digestBlob } from '../../src/client/client.js';
import type { ServerConfig } from '../../src/server/config/config.js';
import { startTeams } from '../support/access/teams.js';
import { type TestTree, uploadTree } from '../support/content/upload-tree.js';
import { testDirectory } from '../support/servers/tiers.js';
import { seededRandom } from '../support/simulation/random.js';

const noise = (seed: number, bytes: number) =>
  Buffer.alloc(bytes, seededRandom(seed).bytes(Math.min(bytes, 1_000_003)));

let target: string;
beforeEach(async () => {
  const directory = await testDirectory();
  target = join(directory, 'target');
  vi.stubEnv('XDG_CACHE_HOME', directory);
  return () => {
    vi.unstubAllEnvs();
    vi.restoreAllMocks();
  };
});

async function start(settings: Partial<ServerConfig> = {}) {
  const teams = await startTeams(await testDirectory(), settings);
  onTestFinished(() => teams.close());
  const { client } = teams.root;
  const names = await client.namedTrees();
  /** Returns the number of remaining blobs. */
  const collect = async () => {
    for await (const _ of (await client.retention()).collect());
    return (await client.usage()).blobs;
  };
  return {
    ...teams,
    client,
    collect,
    reader: await teams.scoped({ ci: ['read'] }),
    save: async (tree: TestTree) => names.set('ci/main', await uploadTree(client, tree, { asParts: true })),
    remove: () => names.delete('ci/main').then(collect),
  };
}

/** Runs `work` when the client's next checkout has validated its tree, and has not downloaded a file yet. */
function beforeDownloads(client: CairnClient, work: () => Promise<unknown>): void {
  vi.spyOn(client, 'recommendedConcurrency').mockImplementationOnce(() => work().then(() => 4));
}

it('finishes the checkout of a deleted tree for a read-only caller', async () => {
  const { reader, save, remove, collect } = await start();
  const { client } = reader;
  await save({ a: 'a', b: noise(1, 200_000) });
  beforeDownloads(client, async () => expect(await remove()).toBeGreaterThanOrEqual(2));
  await client.checkout('ci/main', target);
  expect(await readdir(target)).toEqual(['.cairn', 'a', 'b']);
  await expect.poll(collect).toBe(0);
});

it.each([
  { workers: 0, path: '.tar', heldCount: 3 },
  { workers: 1, path: '.tar', heldCount: 3 },
  { workers: 1, path: '/a', heldCount: 1 },
])('finishes a GET of $path of a deleted tree, with $workers workers', async ({ workers, path, heldCount }) => {
  const { url, reader, save, remove, collect } = await start({ workers });
  // More than the sockets buffer.
  const a = noise(1, 48_000_000);
  await save({ a, b: 'b' });
  const headers = { authorization: `Bearer ${reader.token}`, 'accept-encoding': 'identity' };
  expect(await reader.status(`HEAD /trees/@ci%2Fmain${path}`)).toBe(200);
  const response = await fetch(`${url}/trees/@ci%2Fmain${path}`, { headers });
  expect(await remove()).toBe(heldCount);
  expect(Buffer.from(await response.arrayBuffer()).includes(a)).toBe(true);
  await expect.poll(collect).toBe(0);
});

it.each(['by its manifest', 'as a delta'])('finishes the read of a deleted file %s', async (how) => {
  const { client, collect } = await start();
  const [files, content] = [await client.files(), Buffer.from(seededRandom(1).bytes(6_000_000))];
  await files.upload('ci/a', content);
  await writeFile(target, content.subarray(0, 4_000_000));
  const [info, blobsCount, take] = [await files.info('ci/a'), await collect(), vi.spyOn(ReadHolds.prototype, 'take')];
  const pieces = how === 'as a delta' ? files.downloadAll(info, { like: target }) : client.getFile(info.manifest!);
  const first = Buffer.from((await pieces.next()).value);
  await expect.poll(() => take.mock.settledResults[0]?.type).toBe('fulfilled');
  await files.delete('ci/a');
  expect(await collect()).toBe(blobsCount);
  expect(Buffer.concat([first, await buffer(pieces)]).equals(content)).toBe(true);
  await expect.poll(collect).toBe(0);
});

describe('a tree without a name in a cache', () => {
  const cache = { bytesMax: 8 * 2 ** 20, keepSeconds: 60, whenFull: 'evict' } as const;

  it('is not evicted during its checkout', async () => {
    const { client, reader } = await start({ cache });
    const tree = await uploadTree(client, { a: noise(1, 1_000_000), b: noise(2, 1_000_000) });
    beforeDownloads(reader.client, async () => {
      for (let seed = 3; seed < 30; seed++) await client.put(noise(seed, 1_000_000));
    });
    expect(await reader.client.checkout(tree, target)).toMatchObject({ written: 2 });
  });

  it('is a miss once it lacks a file that the directory needs', async () => {
    const { client, reader, root } = await start({ cache });
    const tree = await uploadTree(client, { a: 'a', b: 'evicted' });
    await client.delete([digestBlob('evicted').hash]);
    await expect(reader.client.checkout(tree, target)).rejects.toMatchObject({ code: 'not_found' });
    expect(existsSync(target)).toBe(false);
    expect(await root.get(`/trees/${tree}.tar`)).toBe(404);
    expect(await client.checkout(tree, target, { exclude: ['b'] })).toMatchObject({ written: 1 });
    await writeFile(join(target, 'b'), 'evicted');
    expect(await client.checkout(tree, target)).toMatchObject({ unchanged: 2 });
  });

  it('fails its sync if it does not fit', async () => {
    const { client } = await start({ cache });
    const source = await testDirectory();
    for (let seed = 1; seed <= 12; seed++) await writeFile(join(source, `${seed}`), noise(seed, 1_000_000));
    await expect(client.sync(source)).rejects.toMatchObject({ code: 'no_space' });
  });
});
