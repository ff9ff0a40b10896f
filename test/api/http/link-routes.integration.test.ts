import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { Links } from '../../../src/api/auth/links.js';
import { unrestrictedPrincipal } from '../../../src/api/auth/principal.js';
import { systemClock } from '../../../src/base/clock.js';
import type { LinkTarget } from '../../../src/client/services/access-client.js';
import { TreeService } from '../../../src/gen/cairn/v1/tree_service_pb.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { LevelKv } from '../../../src/meta/level-kv.js';
import { testAccounts } from '../../support/access/accounts.js';
import { content, contentPath, treeNode } from '../../support/access/named-operations.js';
import { everything, startTeams } from '../../support/access/teams.js';
import { uploadTree } from '../../support/content/upload-tree.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { formHeaders, formOf } from '../../support/protocols/multipart.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { serve } from '../../support/servers/served.js';
import { testDirectory } from '../../support/servers/tiers.js';

async function startIn(data: string) {
  const teams = await startTeams(data, { workers: 1 });
  const grants = ['web', 'mobile'].map((namespace) => ({ namespace, operations: everything }));
  const ann = await teams.add('ann', [], grants);
  const putFile = (text: string) =>
    ann.http('POST /api/v1/files', formOf({ name: 'web/a b.mp4', content: Buffer.from(text) }), formHeaders);
  await putFile(content);
  const blob = (await ann.client.put(Buffer.from(content))).digest.hash;
  await ann.rpc(TreeService).setNamedTree({ name: 'web/site', tree: (await ann.client.put(treeNode)).digest.hash });
  const access = await ann.client.access();
  const link = async (target: LinkTarget, seconds = 600) =>
    new URL((await access.createLink(target, seconds)).url).pathname;
  const paths = [await link({ blob }), await link({ file: 'web/a b.mp4' }), `${await link({ tree: 'web/site' })}a.txt`];
  const guest = teams.as(undefined);
  const reads = () => Promise.all(paths.map((path) => guest.get(path)));
  return { ...teams, ann, guest, blob, link, paths, reads, putFile, accounts: await teams.root.client.accounts() };
}

/** For a test that ends links or changes their targets. The others share a server. */
async function start() {
  const own = await startIn(await testDirectory());
  onTestFinished(() => own.close());
  return own;
}

const sharedData = suiteDirectory('links');
let shared: Awaited<ReturnType<typeof start>>;
beforeAll(async () => {
  shared = await startIn(sharedData);
});
afterAll(() => shared.close());

it('reads a blob, a version of a file and a tree, with ranges, and nothing else', async () => {
  const { guest, as, paths, reads, putFile } = await start();
  await putFile('a later version');
  expect(await reads()).toEqual([content, content, content]);
  expect(paths[1]).toMatch(/\/a%20b\.mp4$/);
  for (const path of paths) {
    expect(await guest.http(`GET ${path}`, undefined, { range: 'bytes=4-7' })).toMatchObject({
      status: 206,
      text: 'cont',
      headers: { 'cache-control': 'private, no-cache', 'referrer-policy': 'no-referrer' },
    });
    expect(await guest.status(`PUT ${path}`, content)).toBe(403);
    expect(await as(path.split('/')[2]).get(contentPath)).toBe(401);
    expect(await guest.get(path.replace(/\.(?=\w)(\w{5})/, '.$1x'))).toBe(403);
  }
  expect(await guest.get(paths[2]!.replace('/a.txt', '.tar'))).toContain(content);
  expect(await guest.get(paths[2]!.replace('a.txt', `../../blobs/${contentPath.slice(-64)}`))).toBe(404);
});

it('responds under any name but that of a side file, also after the file is renamed', async () => {
  const { ann, guest, paths } = await start();
  const [{ file_id: id }] = JSON.parse(`${await ann.get('/api/v1/files')}`).data.files;
  expect(await ann.status(`POST /api/v1/files/${id}/rename`, { file_name: 'mobile/c.mp4' })).toBe(200);
  expect(paths[0]).toMatch(/\/[0-9a-f]{64}$/);
  for (const path of paths.slice(0, 2)) {
    const directory = path.slice(0, path.lastIndexOf('/'));
    for (const headers of [{}, { range: 'bytes=0-3' }]) {
      expect(await guest.status(`GET ${path}`, undefined, headers)).toBeLessThan(300);
      for (const other of [
        `${path}/video.mp4`,
        `${directory}/c.mp4`,
        `${directory}/100%.txt`,
        `${directory}/`,
        directory,
      ]) {
        expect(await guest.status(`GET ${other}`, undefined, headers), other).toBeLessThan(300);
      }
      expect(await guest.status(`GET ${directory}/`, undefined, { 'user-agent': 'GDAL/3.13.3', ...headers })).toBe(404);
      for (const other of [`${path}.ovr`, `${path}/map.tif.msk`]) {
        expect(await guest.status(`GET ${other}`, undefined, headers), other).toBe(404);
      }
    }
    expect(await guest.status(`HEAD ${path}.ovr`)).toBe(404);
  }
  expect(await guest.get(paths[1]!.replace('a%20b.mp4', '%61%20b%2emp4'))).toBe(content);
});

it('serves a link that was issued without a name under any name', async () => {
  const data = await testDirectory();
  const kv = await LevelKv.open({ directory: join(data, 'meta'), nodeId: 'test' });
  const { accounts } = await testAccounts({ kv });
  const target = { kind: 'blob', hash: contentPath.slice(-64) } as const;
  const { token } = await new Links({ accounts, clock: systemClock }).sign(unrestrictedPrincipal, target, 600);
  await accounts.close();
  await kv.close();
  const { server, url } = await serve(undefined, { data });
  onTestFinished(() => server.close());
  await fetch(url + contentPath, { method: 'PUT', body: content });
  for (const name of ['', '/any.mp4']) expect(await (await fetch(`${url}/links/${token}${name}`)).text()).toBe(content);
});

it('can be embedded by any page, unlike the other URLs of a loopback server', async () => {
  const { ann, guest, paths } = shared;
  const embedded = { 'sec-fetch-site': 'cross-site', 'sec-fetch-mode': 'no-cors' };
  for (const path of paths) {
    expect(await guest.status(`GET ${path}`, undefined, embedded)).toBe(200);
    expect(await guest.status(`GET ${path}`, undefined, { ...embedded, host: 'other.example' })).toBe(403);
    expect(await guest.status(`GET ${path}`, undefined, { origin: 'https://other.example' })).toBe(403);
  }
  for (const path of [contentPath, '/files/web/a%20b.mp4']) {
    const refused = await ann.http(`GET ${path}`, undefined, embedded);
    expect(refused).toMatchObject({ status: 403, text: expect.stringContaining('crossorigin') });
  }
});

it('takes no other token for a link', async () => {
  const { guest, ann } = shared;
  expect(await guest.get(`/links/${ann.token}`)).toBe(403);
});

it("ends with its maker's rights, its maker's token, and its lifetime", async () => {
  const { accounts, reads, link, blob, guest } = await start();
  const brief = await link({ blob }, 1);
  await expect.poll(() => guest.get(brief)).toBe(403);
  await expect(link({ blob }, 31 * 24 * 3600)).rejects.toMatchObject({ code: 'invalid_argument' });
  await accounts.setGrant('ann', { namespace: 'web', operations: [] });
  expect(await reads()).toEqual([content, 403, 403]);
  for await (const { id } of accounts.tokens('ann')) await accounts.revokeToken('ann', id);
  expect(await reads()).toEqual([403, 403, 403]);
});

it('ends with its named tree, although another name keeps the blobs', async () => {
  const { ann, reads } = await start();
  const trees = ann.rpc(TreeService);
  await trees.setNamedTree({ name: 'web/copy', tree: digestBlob(treeNode).hash });
  await trees.deleteNamedTree({ name: 'web/site' });
  expect(await reads()).toEqual([content, content, 410]);
});

const site = { 'docs/a b.html': 'page', 'docs/secret.txt': 'secret', latest: { link: 'docs' } };
const sitePage = { treeName: 'web/pages', treeFile: 'docs/a b.html' };

async function storeSite({ ann }: typeof shared, tree: Parameters<typeof uploadTree>[1] = site) {
  const root = await uploadTree(ann.client, tree);
  await (await ann.client.namedTrees()).set('web/pages', root);
  return root;
}

it("reads a tree's file under its name and type, and nothing else of the tree", async () => {
  const { guest, link } = shared;
  const root = await storeSite(shared);
  const [path, inline] = [await link(sitePage), await link({ ...sitePage, inline: true })];
  expect(await guest.get(await link({ ...sitePage, treeFile: 'latest/a b.html' }))).toBe('page');
  await storeSite(shared, { 'docs/a b.html': 'a later version' });
  expect(path).toMatch(/\/a%20b\.html$/);
  for (const [each, disposition] of Object.entries({ [path]: 'attachment', [inline]: 'inline' })) {
    for (const headers of [{}, { range: 'bytes=0-3' }]) {
      expect(await guest.http(`GET ${each}`, undefined, headers)).toMatchObject({
        text: 'page',
        headers: {
          'content-type': 'text/html; charset=utf-8',
          'content-disposition': `${disposition}; filename="a b.html"`,
          'content-security-policy': expect.stringMatching(/^sandbox /),
          'cache-control': 'private, no-cache',
        },
      });
    }
  }
  const token = path.split('/')[2]!;
  for (const rest of ['', '/', '/secret.txt', '/docs/secret.txt', '/docs/'])
    expect(await guest.get(`/links/${token}${rest}`), rest).toBe('page');
  expect(await guest.get(`/links/${token}.tar`)).toBe(404);
  expect(await guest.status(`PUT ${path}`, 'page')).toBe(403);
  // With the root's digest, a reader of any namespace could read the whole tree.
  expect(`${Buffer.from(token.split('.')[1]!, 'base64url')}`).not.toContain(root);
  await expect(link({ ...sitePage, treeFile: 'docs' })).rejects.toMatchObject({ code: 'not_found' });
  await expect(link({ ...sitePage, treeFile: 'absent' })).rejects.toMatchObject({ code: 'not_found' });
});

it("links a tree's file only for a reader of the tree, and while that right and the version last", async () => {
  const own = await start();
  await storeSite(own);
  const linkWith = async (grants: Record<string, string[]>) =>
    (await (await own.scoped(grants)).client.access()).createLink(sitePage);
  for (const grants of [{ mobile: everything }, { web: ['write'], mobile: ['read'] }, { 'web/pages/docs': ['read'] }])
    await expect(linkWith(grants)).rejects.toMatchObject({ code: 'permission_denied' });
  const ofReader = new URL((await linkWith({ 'web/pages': ['read'] })).url).pathname;
  const ofAnn = await own.link(sitePage);
  const statuses = (path: string) =>
    Promise.all([{}, { range: 'bytes=0-1' }].map((headers) => own.guest.status(`GET ${path}`, undefined, headers)));
  expect(await statuses(ofAnn)).toEqual([200, 206]);
  await own.accounts.setGrant('ann', { namespace: 'web', operations: [] });
  await expect.poll(() => statuses(ofAnn)).toEqual([403, 403]);
  expect(await statuses(ofReader)).toEqual([200, 206]);

  const trees = await own.root.client.namedTrees();
  await trees.set('other', (await trees.find('web/pages')).tree);
  await trees.delete('web/pages');
  await expect.poll(() => statuses(ofReader)).toEqual([410, 410]);
  await trees.set('web/pages', await uploadTree(own.root.client, { a: 'another tree' }));
  expect(await statuses(ofReader)).toEqual([410, 410]);
});

it('uploads exactly one blob', async () => {
  const { guest, link, scoped, root } = shared;
  const upload = digestBlob(Buffer.from('uploaded'));
  const reader = await (await scoped({ web: ['read'] })).client.access();
  await expect(reader.createLink({ upload }, 60)).rejects.toMatchObject({ code: 'permission_denied' });
  const path = await link({ upload });
  for (const other of ['Uploaded', 'uploaded!', '']) expect(await guest.status(`PUT ${path}`, other)).toBe(400);
  expect(await root.client.missing([upload])).toHaveLength(1);
  expect([await guest.status(`PUT ${path}`, 'uploaded'), await guest.get(path)]).toEqual([201, 403]);
  expect(await root.client.missing([upload])).toEqual([]);
});

it('cairn link finds out what its argument is', async () => {
  const { url, ann } = shared;
  const link = (...args: string[]) => runCairn(['link', ...args], { server: url, env: { CAIRN_TOKEN: ann.token! } });
  for (const [target, rest] of [
    [contentPath.slice(-64), ''],
    ['web/a b.mp4', ''],
    ['web/site@1', 'a.txt'],
  ] as const) {
    expect(await (await fetch((await link(target)).stdout.trim() + rest)).text()).toBe(content);
  }
  expect((await link('web/none')).stderr).toContain('there is no file or tree');
  expect((await link(contentPath.slice(-64), '--upload', '1MiB')).stderr).toContain('exact size in bytes');
});
