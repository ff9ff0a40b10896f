import { expect, it, onTestFinished } from 'vitest';
import type { LinkTarget } from '../../../src/client/services/access-client.js';
import { TreeService } from '../../../src/gen/cairn/v1/tree_service_pb.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { runCairn } from '../../support/cairn-process.js';
import { formHeaders, formOf } from '../../support/multipart.js';
import { content, contentPath, treeNode } from '../../support/named-operations.js';
import { everything, startTeams } from '../../support/teams.js';
import { testDirectory } from '../../support/tiers.js';

async function start() {
  const teams = await startTeams(await testDirectory(), { workers: 1 });
  onTestFinished(() => teams.close());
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

it('takes no other token for a link', async () => {
  const { guest, ann } = await start();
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
  expect(await reads()).toEqual([content, content, 404]);
});

it('uploads exactly one blob', async () => {
  const { guest, link, scoped, root } = await start();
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
  const { url, ann } = await start();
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
