import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import { type CairnClient, connect } from '../../src/client/client.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { uploadTree } from '../support/content/upload-tree.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { seededRandom } from '../support/simulation/random.js';

const directory = suiteDirectory('cat');
let server: CairnServerProcess;
let client: CairnClient;
let tree: string;
const large = seededRandom(9).bytes(500_000);

beforeAll(async () => {
  server = await startCairnServer(['--data', directory]);
  client = connect(server.url);
  tree = await uploadTree(client, {
    file: 'file',
    'a/b/c': 'deep',
    'a/large': large,
    'a/up': { link: '../file' },
    'a/chain': { link: 'up' },
    'links/a': { link: '../a' },
    'links/b': { link: 'a/b' },
    loop: { link: 'loop' },
    dangling: { link: 'nowhere' },
    hole: { directory: true },
    lost: 'lost',
  });
  await client.delete([digestBlob(Buffer.from('lost')).hash]);
});

afterAll(async () => {
  client.close();
  await server.stop();
});

const cat = (path: string, { ownProcess = false } = {}) =>
  runCairn(['cat', tree, path], { server: server.url, ownProcess });

describe('cat', () => {
  it.each([
    { path: 'file', want: 'file' },
    { path: 'a/b/c', want: 'deep' },
    { path: './a//b/../b/c', want: 'deep' },
    { path: 'a/up', want: 'file' },
    { path: 'a/chain', want: 'file' },
    { path: 'links/a/up', want: 'file' },
    { path: 'links/b/c', want: 'deep' },
    { path: 'links/a/../file', want: 'file' },
  ])('writes $path', async ({ path, want }) => {
    const { code, stdout, stderr } = await cat(path);
    expect({ code, stdout, stderr }).toEqual({ code: exitCodes.ok, stdout: want, stderr: '' });
  });

  it('writes a large file byte for byte', async () => {
    expect(Buffer.compare((await cat('a/large', { ownProcess: true })).bytes, large)).toBe(0);
  });

  it.each([
    { path: 'nothing', code: exitCodes.notFound },
    { path: 'file/below', code: exitCodes.notFound },
    { path: 'dangling', code: exitCodes.notFound },
    { path: 'lost', code: exitCodes.corrupt },
    { path: '../file', code: exitCodes.usage },
    { path: 'loop', code: exitCodes.failed },
    { path: 'a', code: exitCodes.failed },
    { path: 'links/b', code: exitCodes.failed },
    { path: 'hole', code: exitCodes.failed },
    { path: '.', code: exitCodes.failed },
  ])('fails for $path', async ({ path, code }) => {
    expect(await cat(path)).toMatchObject({ code, stdout: '' });
  });
});
