// Workers cache names and links, and see each change as soon as it is acknowledged.

import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { Links } from '../../src/api/auth/links.js';
import { hashHex } from '../../src/base/digest.js';
import type { LinkTarget } from '../../src/client/services/access-client.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { prefixRange } from '../../src/meta/keys.js';
import { fileKeys } from '../../src/names/file/file-rows.js';
import { NamedFiles } from '../../src/names/file/named-files.js';
import { PublicContent } from '../../src/names/namespace/public-content.js';
import { TreeNames } from '../../src/names/tree/tree-names.js';
import { everything, startTeams, TeamCaller, type Teams } from '../support/access/teams.js';
import { putNamed, rangeReader } from '../support/content/named-content.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { serve } from '../support/servers/served.js';
import { testDirectory } from '../support/servers/tiers.js';

const workers = 2;
const sharedData = suiteDirectory('cached-names');
let shared: Teams;
let testsCount = 0;
beforeAll(async () => {
  shared = await startTeams(sharedData, { workers });
});
afterAll(() => shared.close());

async function linkOf(caller: TeamCaller, target: LinkTarget): Promise<string> {
  return new URL((await (await caller.client.access()).createLink(target, 600)).url).pathname;
}

/** Adds an account, a file and a tree for one test. A test that changes the server for all callers needs its own. */
async function start({ hasOwnServer = false } = {}) {
  const teams = hasOwnServer ? await startTeams(await testDirectory(), { workers }) : shared;
  if (hasOwnServer) onTestFinished(() => teams.close());
  const account = `ann${++testsCount}`;
  const name = `web/${account}`;
  const [filePath, treePath] = [`/files/${name}`, `/trees/@${encodeURIComponent(name)}/a`];
  const ann = await teams.add(account, [], [{ namespace: 'web', operations: everything }]);
  const id = await putNamed(ann, name, 'one');
  const links = [await linkOf(ann, { file: name }), `${await linkOf(ann, { tree: name })}a`];
  const [asAnn, asGuest] = [rangeReader(teams.url, 2 * workers, ann.token), rangeReader(teams.url, 2 * workers)];
  /** What all workers return for the file, the tree, the file's link and the tree's link. */
  const reads = async () =>
    [await asAnn(filePath), await asAnn(treePath), await asGuest(links[0]!), await asGuest(links[1]!)].flat();
  expect(await reads()).toEqual(['one', 'one', 'one', 'one']);
  return {
    ...teams,
    ann,
    account,
    name,
    id,
    filePath,
    treePath,
    reads,
    asGuest,
    accounts: await teams.root.client.accounts(),
  };
}

it('resolves known names and links without the main thread, also after writes of blobs', async () => {
  const { ann, reads } = await start();
  const lookups = [
    vi.spyOn(NamedFiles.prototype, 'find'),
    vi.spyOn(NamedFiles.prototype, 'findByName'),
    vi.spyOn(TreeNames.prototype, 'find'),
    vi.spyOn(Links.prototype, 'open'),
  ];
  onTestFinished(() => void vi.restoreAllMocks());
  await ann.client.put(Buffer.from('unrelated'));
  await reads();
  for (const lookup of lookups) expect(lookup).not.toHaveBeenCalled();
});

it('sees each change of a file or a tree', async () => {
  const { ann, root, account, name, id, reads } = await start();
  const trees = await ann.client.namedTrees();
  const api = `/api/v1/files/${id}`;
  await putNamed(ann, name, 'two');
  expect(await reads()).toEqual(['two', 'two', 'one', 'one']);
  await trees.delete(`${name}@2`);
  expect(await reads()).toEqual(['two', 'one', 'one', 'one']);
  await ann.http(`POST ${api}/versions/1/restore`);
  expect(await reads()).toEqual(['one', 'one', 'one', 'one']);
  await root.http(`POST ${api}/rename`, { file_name: `mobile/${account}` });
  expect(await reads()).toEqual([404, 'one', 403, 'one']);
  await root.http('POST /api/v1/folders/move', { from: 'mobile/', to: 'web/' });
  expect(await reads()).toEqual(['one', 'one', 'one', 'one']);
  await ann.http(`POST ${api}/versions/prune`, { keep_last: 1 });
  expect(await reads()).toEqual(['one', 'one', 404, 'one']);
  await ann.http(`DELETE ${api}`);
  expect(await reads()).toEqual([404, 'one', 404, 'one']);
  await trees.delete(name);
  expect(await reads()).toEqual([404, 410, 404, 410]);
});

it('sees a direct change of the metadata', async () => {
  const { root, reads } = await start();
  await (await root.client.metadata()).txn({ success: [{ kind: 'delete', range: prefixRange(fileKeys.byName('')) }] });
  expect(await reads()).toEqual([404, 'one', 'one', 'one']);
});

type Accounts = Awaited<ReturnType<typeof start>>['accounts'];

it.each<{
  name: string;
  end(accounts: Accounts, account: string): Promise<unknown>;
  status: number;
  hasOwnServer?: true;
}>([
  {
    name: 'a grant is withdrawn',
    end: (accounts, account) => accounts.setGrant(account, { namespace: 'web', operations: [] }),
    status: 403,
  },
  {
    name: 'a token is revoked',
    async end(accounts, account) {
      for await (const { id } of accounts.tokens(account)) await accounts.revokeToken(account, id);
    },
    status: 401,
  },
  { name: 'an account is removed', end: (accounts, account) => accounts.removeAccount(account), status: 401 },
  { name: 'the key is rotated', end: (accounts) => accounts.rotateKey(0), status: 401, hasOwnServer: true },
])('refuses names and links as soon as $name', async ({ end, status, hasOwnServer = false }) => {
  const { accounts, account, reads } = await start({ hasOwnServer });
  await end(accounts, account);
  expect(await reads()).toEqual([status, status, 403, 403]);
});

it('serves a cached name only to the callers that may read it', async () => {
  const { url, root, scoped, filePath, treePath, asGuest } = await start({ hasOwnServer: true });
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

it('serves a known public blob without the main thread until a public name changes', async () => {
  const hasAll = vi.spyOn(PublicContent.prototype, 'hasAll');
  onTestFinished(() => hasAll.mockRestore());
  const { root, ann, asGuest } = await start({ hasOwnServer: true });
  await (await root.client.access()).setNamespace({ namespace: 'open', isPublic: true });
  const files = await root.client.files();
  const { file_id: id } = await files.upload('open/logo', Buffer.from('red'));
  const path = `/blobs/${hashHex(digestBlob(Buffer.from('red')).hash)}`;
  expect(await asGuest(path)).toEqual(['red']);
  expect(hasAll).toHaveBeenCalled();
  hasAll.mockClear();
  await putNamed(ann, 'web/private', 'two');
  expect(await asGuest(path)).toEqual(['red']);
  expect(hasAll).not.toHaveBeenCalled();
  await files.rename(id, 'web/logo');
  expect(await asGuest(path)).toEqual([401]);
});

it('ends a link when the server gets its first account', async () => {
  const { server, url } = await serve(undefined, { data: await testDirectory(), workers, durability: 'memory' });
  const caller = new TeamCaller(url, undefined);
  onTestFinished(() => {
    caller.close();
    return server.close();
  });
  const filePath = '/files/web/x';
  await putNamed(caller, 'web/x', 'one');
  const [link, read] = [await linkOf(caller, { file: 'web/x' }), rangeReader(url, 2 * workers)];
  expect([await read(link), await read(filePath)].flat()).toEqual(['one', 'one']);
  await (await caller.client.accounts()).addAccount({ name: 'root', roles: ['admin'], password: 'correct horse' });
  expect([await read(link), await read(filePath)].flat()).toEqual([403, 401]);
});
