// Workers cache names and links, and see each change as soon as it is acknowledged.

import { expect, it, onTestFinished, vi } from 'vitest';
import { Links } from '../../src/api/auth/links.js';
import type { LinkTarget } from '../../src/client/services/access-client.js';
import { prefixRange } from '../../src/meta/keys.js';
import { fileKeys } from '../../src/names/file/file-rows.js';
import { FileService } from '../../src/names/file/file-service.js';
import { TreeNames } from '../../src/names/tree/tree-names.js';
import { putNamed, rangeReader } from '../support/named-content.js';
import { serve } from '../support/served.js';
import { everything, startTeams, TeamCaller } from '../support/teams.js';
import { testDirectory } from '../support/tiers.js';

const workers = 2;
const [filePath, treePath] = ['/files/web/x', '/trees/@web%2Fx/a'];

async function linkOf(caller: TeamCaller, target: LinkTarget): Promise<string> {
  return new URL((await (await caller.client.access()).createLink(target, 600)).url).pathname;
}

async function start() {
  const teams = await startTeams(await testDirectory(), { workers });
  onTestFinished(() => teams.close());
  const ann = await teams.add('ann', [], [{ namespace: 'web', operations: everything }]);
  const id = await putNamed(ann, 'web/x', 'one');
  const links = [await linkOf(ann, { file: 'web/x' }), `${await linkOf(ann, { tree: 'web/x' })}a`];
  const [asAnn, asGuest] = [rangeReader(teams.url, 2 * workers, ann.token), rangeReader(teams.url, 2 * workers)];
  /** What all workers return for the file, the tree, the file's link and the tree's link. */
  const reads = async () =>
    [await asAnn(filePath), await asAnn(treePath), await asGuest(links[0]!), await asGuest(links[1]!)].flat();
  expect(await reads()).toEqual(['one', 'one', 'one', 'one']);
  return { ...teams, ann, id, reads, asGuest, accounts: await teams.root.client.accounts() };
}

it('resolves known names and links without the main thread, also after writes of blobs', async () => {
  const { ann, reads } = await start();
  const lookups = [
    vi.spyOn(FileService.prototype, 'find'),
    vi.spyOn(FileService.prototype, 'findByName'),
    vi.spyOn(TreeNames.prototype, 'find'),
    vi.spyOn(Links.prototype, 'open'),
  ];
  onTestFinished(() => void vi.restoreAllMocks());
  await ann.client.put(Buffer.from('unrelated'));
  await reads();
  for (const lookup of lookups) expect(lookup).not.toHaveBeenCalled();
});

it('sees each change of a file or a tree', async () => {
  const { ann, root, id, reads } = await start();
  const trees = await ann.client.namedTrees();
  const api = `/api/v1/files/${id}`;
  await putNamed(ann, 'web/x', 'two');
  expect(await reads()).toEqual(['two', 'two', 'one', 'one']);
  await trees.delete('web/x@2');
  expect(await reads()).toEqual(['two', 'one', 'one', 'one']);
  await ann.http(`POST ${api}/versions/1/restore`);
  expect(await reads()).toEqual(['one', 'one', 'one', 'one']);
  await root.http(`POST ${api}/rename`, { file_name: 'mobile/x' });
  expect(await reads()).toEqual([404, 'one', 403, 'one']);
  await root.http('POST /api/v1/folders/move', { from: 'mobile/', to: 'web/' });
  expect(await reads()).toEqual(['one', 'one', 'one', 'one']);
  await ann.http(`POST ${api}/versions/prune`, { keep_last: 1 });
  expect(await reads()).toEqual(['one', 'one', 404, 'one']);
  await ann.http(`DELETE ${api}`);
  expect(await reads()).toEqual([404, 'one', 404, 'one']);
  await trees.delete('web/x');
  expect(await reads()).toEqual([404, 404, 404, 404]);
});

it('sees a direct change of the metadata', async () => {
  const { root, reads } = await start();
  await (await root.client.metadata()).txn({ success: [{ kind: 'delete', range: prefixRange(fileKeys.byName('')) }] });
  expect(await reads()).toEqual([404, 'one', 'one', 'one']);
});

type Accounts = Awaited<ReturnType<typeof start>>['accounts'];

it.each<{ name: string; end(accounts: Accounts): Promise<unknown>; status: number }>([
  {
    name: 'a grant is withdrawn',
    end: (accounts) => accounts.setGrant('ann', { namespace: 'web', operations: [] }),
    status: 403,
  },
  {
    name: 'a token is revoked',
    async end(accounts) {
      for await (const { id } of accounts.tokens('ann')) await accounts.revokeToken('ann', id);
    },
    status: 401,
  },
  { name: 'an account is removed', end: (accounts) => accounts.removeAccount('ann'), status: 401 },
  { name: 'the key is rotated', end: (accounts) => accounts.rotateKey(0), status: 401 },
])('refuses names and links as soon as $name', async ({ end, status }) => {
  const { accounts, reads } = await start();
  await end(accounts);
  expect(await reads()).toEqual([status, status, 403, 403]);
});

it('serves a cached name only to the callers that may read it', async () => {
  const { url, root, scoped, asGuest } = await start();
  const asOther = rangeReader(url, 2 * workers, (await scoped({ mobile: ['read'] })).token);
  const access = await root.client.access();
  await access.setNamespace({ namespace: 'mobile', isPublic: true });
  for (const isPublic of [false, true, false]) {
    await access.setNamespace({ namespace: 'web', isPublic });
    for (const path of [filePath, treePath]) {
      expect([await asGuest(path), await asOther(path)].flat()).toEqual(isPublic ? ['one', 'one'] : [401, 403]);
    }
  }
});

it('ends a link when the server gets its first account', async () => {
  const { server, url } = await serve(undefined, { data: await testDirectory(), workers, durability: 'memory' });
  const caller = new TeamCaller(url, undefined);
  onTestFinished(() => {
    caller.close();
    return server.close();
  });
  await putNamed(caller, 'web/x', 'one');
  const [link, read] = [await linkOf(caller, { file: 'web/x' }), rangeReader(url, 2 * workers)];
  expect([await read(link), await read(filePath)].flat()).toEqual(['one', 'one']);
  await (await caller.client.accounts()).addAccount({ name: 'root', roles: ['admin'], password: 'correct horse' });
  expect([await read(link), await read(filePath)].flat()).toEqual([403, 401]);
});
