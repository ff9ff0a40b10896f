// The headers with which links and `/files` let browsers show and cache files.

import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { AccessClient, LinkTarget } from '../../../src/client/client.js';
import { startTeams, type Teams } from '../../support/access/teams.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';

describe.each([0, 1])('with %i workers', (workers) => {
  const directory = suiteDirectory('views');
  let teams: Teams;
  let access: AccessClient;
  beforeAll(async () => {
    teams = await startTeams(directory, { workers });
    access = await teams.root.client.access();
  });
  afterAll(() => teams.close());

  const store = (name: string, type = 'image/png') =>
    teams.root.http(`PUT /files/${name}`, 'content', { 'content-type': type });
  const linkTo = async (target: LinkTarget) => new URL((await access.createLink(target)).url).pathname;
  const cairn = (...args: string[]) => runCairn(args, { server: teams.url, env: { CAIRN_TOKEN: teams.root.token! } });
  const sandbox = expect.stringMatching(/^sandbox allow-same-origin allow-downloads;/);

  /** Checks the general handler and the fast path for short ranges. */
  async function expectHeaders(path: string, expected: Record<string, unknown>, caller = teams.as(undefined)) {
    for (const sent of [{ range: 'bytes=0-1' }, { connection: 'close' }]) {
      const { headers } = await caller.http(`GET ${path}`, undefined, sent);
      expect(Object.fromEntries(Object.keys(expected).map((name) => [name, headers[name]]))).toEqual(expected);
    }
  }

  it.each([
    ['id1', 'image/svg+xml', 'image/svg+xml', sandbox],
    ['page.pdf', 'text/html', 'text/html', sandbox],
    ['a.txt', 'text/plain; charset=windows-1252', 'text/plain; charset=windows-1252', sandbox],
    ['id2', 'application/pdf', 'application/pdf', undefined],
    ['id3', 'application/pdf; a=b, text/html', 'application/octet-stream', sandbox],
    ['id4', 'multipart/x-mixed-replace; boundary=a', 'application/octet-stream', sandbox],
    ['b.jpg', 'application/octet-stream', 'image/jpeg', sandbox],
  ])('shows %s, stored as %s', async (file, stored, served, policy) => {
    await store(file, stored);
    const headers = {
      'content-type': served,
      'content-security-policy': policy,
      'x-content-type-options': 'nosniff',
      'content-disposition': expect.stringMatching(/^inline/),
    };
    await expectHeaders(await linkTo({ file, inline: true }), headers);
    await expectHeaders(`/files/${file}?disposition=inline`, headers, teams.root);
    expect(await (await teams.root.client.files()).find(file)).toMatchObject({ content_type: stored });
  });

  it('keeps the headers of plain URLs, whatever the holder of a link asks for', async () => {
    await store('plain');
    const headers = {
      'content-type': 'application/octet-stream',
      'content-disposition': expect.stringMatching(/^attachment/),
    };
    await expectHeaders(`${await linkTo({ file: 'plain' })}?disposition=inline`, {
      ...headers,
      'cache-control': 'private, no-cache',
    });
    await expectHeaders('/files/plain', { ...headers, 'cache-control': 'no-cache' }, teams.root);
  });

  it('names a download', async () => {
    await store('named');
    const path = new URL((await cairn('link', 'named', '--download-as', '猫.png')).stdout).pathname;
    expect(path).toMatch(/\/%E7%8C%AB.png$/);
    await expectHeaders(path, {
      'content-type': 'image/png',
      'content-disposition': expect.stringMatching(/^attachment.*''%E7%8C%AB.png$/),
    });
    for (const options of [
      { downloadAs: 'a/b' },
      { downloadAs: 'a\n' },
      { downloadAs: 'a', inline: true },
      { bytesMax: 5 },
    ]) {
      await expect(linkTo({ file: 'named', ...options })).rejects.toMatchObject({ code: 'invalid_argument' });
    }
  });

  it("lets a browser cache a stable link no longer than its maker's token lasts", async () => {
    await store('own/a');
    const maker = await (await teams.scoped({ own: ['read'] }, 999)).client.access();
    for (const target of [{ file: 'own/a' }, { blob: (await teams.root.client.put('a blob')).digest }]) {
      const { pathname } = new URL((await maker.createLink({ ...target, stableSeconds: 86_400 })).url);
      await expectHeaders(pathname, { 'cache-control': expect.stringMatching(/^private, max-age=\d{3}, immutable$/) });
    }
  });

  it('gives only public files a lifetime, and lets any page embed only those', async () => {
    await Promise.all(['site/a', 'site/news/a', 'sites/a'].map((name) => store(name)));
    await expect(access.setNamespace({ namespace: 'site', maxAgeSeconds: 1 })).rejects.toMatchObject({
      code: 'invalid_argument',
    });
    expect((await cairn('namespace', 'set', 'site', '--public', '--max-age', '1h')).stdout).toContain('max age 3600 s');
    await access.setNamespace({ namespace: 'site/news', isPublic: true, maxAgeSeconds: 60 });
    await expectHeaders('/files/site/a', { 'cache-control': 'public, max-age=3600' });
    await expectHeaders('/files/site/news/a', { 'cache-control': 'public, max-age=60' });
    await expectHeaders('/files/site/missing', { 'cache-control': 'no-store' });
    await expectHeaders('/files/sites/a', { 'cache-control': 'no-cache' }, teams.root);
    const embed = (name: string, headers = {}) =>
      teams.as(undefined).status(`GET /files/${name}`, undefined, {
        'sec-fetch-site': 'cross-site',
        'sec-fetch-mode': 'no-cors',
        ...headers,
      });
    const savedPassword = { authorization: `Basic ${btoa(`root:${teams.root.token}`)}` };
    expect([await embed('site/a'), await embed('sites/a'), await embed('sites/a', savedPassword)]).toEqual([
      200, 401, 403,
    ]);
    expect(await access.setNamespace({ namespace: 'site', isPublic: false })).not.toHaveProperty('maxAgeSeconds');
  });
});
