// The views that operate a server, in a real browser: overview, cache, blobs, tokens and passwords.

import { randomBytes } from 'node:crypto';
import type { Browser, BrowserContextOptions, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { FileClient } from '../../src/client/files/file-client.js';
import { everything, startTeams } from '../support/access/teams.js';
import { browserPath, expectAccessible, openPage, startBrowser } from '../support/browser/open-page.js';
import { formHeaders, formOf } from '../support/protocols/multipart.js';
import { describeWith } from '../support/runner/shared.js';
import { startTestServer, testDirectory } from '../support/servers/tiers.js';

const narrowAndDark = { viewport: { width: 375, height: 700 }, colorScheme: 'dark' } as const;

async function expectUsable(page: Page): Promise<void> {
  await expectAccessible(page);
  await expect.poll(() => page.evaluate('document.documentElement.scrollWidth <= innerWidth')).toBe(true);
}

/** Polls, because a row combines the responses to several requests. */
const expectCells = (page: Page, name: RegExp) =>
  expect.poll(() => page.getByRole('row', { name }).first().locator('td').allTextContents());

describeWith('the overview in Chromium', 'chromium', browserPath, (path) => {
  let browser: Browser;
  beforeAll(async () => {
    browser = await startBrowser(path);
  });
  afterAll(() => browser.close());

  async function open(url: string, options?: BrowserContextOptions): Promise<Page> {
    const { page, complaints } = await openPage(browser, url, options);
    onTestFinished(async () => {
      await page.context().close();
      expect(complaints).toEqual([]);
    });
    return page;
  }

  it('opens on the history from before a restart, the savings, and the remedy of a condition', async () => {
    const first = await startTestServer({ gateways: ['http'] });
    await first.put('/cache/web/a', 'compressible '.repeat(8000));
    for (const key of 'aaab') await first.get(`/cache/web/${key}`);
    for await (const _ of (await first.client().retention()).collect({ saveSpace: true }));
    await first.server.close();
    const server = await startTestServer({ data: first.data, ui: true });
    const cluster = await server.client().cluster();
    await cluster.order((await cluster.nodes({}))[0]!.nodeId, 'maintenance');

    const page = await open(server.url);
    await page.getByText('75% of 4 cache key lookups').waitFor();
    await page.getByText(/99(\.\d)?%, by deduplication and compression/).waitFor();
    await page
      .getByText(/Remedy: .*cairn cluster/)
      .first()
      .waitFor();
    await page
      .getByRole('img', { name: /^Sent: from / })
      .locator('canvas')
      .waitFor();
    await page.getByRole('button', { name: 'Table Throughput' }).press('Enter');
    await expectCells(page, /no data/).toEqual(['no data', 'no data']);
    await expectUsable(page);

    await page.setViewportSize(narrowAndDark.viewport);
    await page.getByRole('button', { name: 'Menu' }).click();
    await page.getByLabel('Theme').selectOption('Dark theme');
    await page.getByLabel('Language').selectOption('zh');
    await page.getByRole('figure', { name: '命中率' }).locator('canvas').waitFor();
    await expectUsable(page);
  });

  it('counts equal files and trees as saved, and shows no hit rate without a cache', async () => {
    const server = await startTestServer({ ui: true });
    const files = new FileClient({ addresses: [server.url] });
    onTestFinished(() => files.close());
    const content = randomBytes(100 * 1024);
    for (const name of ['docs/a', 'docs/b']) await files.upload(name, content);
    await files.snapshot('docs/', 'docs');
    const page = await open(server.url);
    await page.getByText(/7[45](\.\d)?%, by deduplication/).waitFor();
    await page.getByText('Saved, at least').waitFor();
    expect(await page.getByText('Hit rate').count()).toBe(0);
  });

  it('clears one namespace after a confirmation, and lists blobs without chunks, largest first', async () => {
    const server = await startTestServer({ gateways: ['http'], ui: true });
    for (const name of ['web/a', 'web/b', 'mobile/a']) await server.put(`/cache/${name}`, name);
    for (const key of 'ac') await server.get(`/cache/web/${key}`);
    const page = await open(`${server.url}/#/cache`);
    await expectCells(page, /http\/web/).toEqual(['http/web', '50%', '2', '2', '10 B', '–', 'Clear http/web']);
    await expectUsable(page);
    await page.getByRole('button', { name: 'Clear http/mobile' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Cancel' }).click();
    await page.getByRole('button', { name: 'Clear http/web' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Clear' }).click();
    await page.getByText('Cleared http/web: 2 keys deleted.').waitFor();
    await page.getByText('in 1 namespace').waitFor();
    expect([await server.get('/cache/web/a'), await server.get('/cache/mobile/a')]).toEqual([404, 'mobile/a']);

    for (const size of [200, 300, 100]) await server.client().put(Buffer.alloc(size));
    const body = Buffer.from(formOf({ name: 'a', content: Buffer.alloc(900) }));
    expect(await server.status('/api/v1/files', { method: 'POST', body, headers: formHeaders })).toBe(200);
    await page.getByRole('link', { name: 'Blobs' }).click();
    await page.getByRole('cell', { name: '100 B' }).waitFor();
    expect(await page.getByRole('cell', { name: /00 B/ }).allTextContents()).toEqual(['300 B', '200 B', '100 B']);
    await page.getByLabel('Kind').selectOption('collectable');
    await page.getByRole('cell', { name: '900 B' }).waitFor();
  });

  it("names a pull request's tightest quota, what it has deleted and refused, and the path of an http namespace", async () => {
    const teams = await startTeams(await testDirectory());
    onTestFinished(() => teams.close());
    await (await teams.root.client.accounts()).addAccount({ name: 'ann', roles: ['reader'], password: 'first secret' });
    const access = await teams.root.client.access();
    await access.setNamespace({ namespace: 'web/pr', quotaBytes: 2 ** 20 });
    await access.setNamespace({ namespace: 'web/pr/*', quotaBytes: 900 });
    for (const [key, size] of Object.entries({ a: 500, b: 500, large: 300_000 })) {
      await teams.root.http(`PUT /v8/artifacts/${key}?slug=web/pr/7`, key.padEnd(size));
    }
    await expect.poll(async () => (await access.namespaces())[1]?.evicted?.keys).toBe(1);
    const page = await open(`${teams.url}/#/cache`);
    await page.getByLabel('User name').fill('ann');
    await page.getByLabel('Password').fill('first secret');
    await page.getByRole('button', { name: 'Log in' }).click();
    await expectCells(page, /^turbo\/web\/pr\/7/).toContain('900 B (web/pr/*)');
    await expectCells(page, /^web\/pr\/\*/).toEqual(['web/pr/*', '–', '900 B', '1', expect.stringMatching(/^\d/)]);
    const explain = async (namespace: string, key: string) => {
      await page.getByRole('combobox', { name: 'Namespace' }).fill(namespace);
      await page.getByRole('textbox', { name: 'Key' }).fill(key);
      await page.getByRole('button', { name: 'Explain' }).click();
    };
    await explain('turbo/web/pr/7', 'large');
    await page.getByText('Miss: a quota refused its last upload').waitFor();
    await page.getByText('The quota of web/pr/*, now 900 B').waitFor();
    await explain('http/web', 'a');
    await page.getByText('the whole path after /cache/').waitFor();
    await expectUsable(page);
  });

  it('lets an account with only grants see its cache, create narrower tokens, and change its password', async () => {
    const teams = await startTeams(await testDirectory());
    onTestFinished(() => teams.close());
    const grants = [{ namespace: 'web', operations: everything }];
    await (await teams.root.client.accounts()).addAccount({ name: 'ann', roles: [], grants, password: 'first secret' });
    for (const name of ['web/a', 'web/b', 'mobile/a']) await teams.root.http(`PUT /cache/${name}`, name.padEnd(500));
    const access = await teams.root.client.access();
    await access.setNamespace({ namespace: 'web', quotaBytes: 900 });
    await expect.poll(async () => (await access.namespaces())[0]?.evicted?.keys).toBe(1);
    const page = await open(teams.url, narrowAndDark);
    await page.getByLabel('User name').fill('ann');
    await page.getByLabel('Password').fill('first secret');
    await page.getByRole('button', { name: 'Log in' }).click();
    await page.getByRole('heading', { name: 'Files', level: 1 }).waitFor();

    await page.getByRole('button', { name: 'Menu' }).click();
    await page.getByRole('link', { name: 'Cache' }).click();
    await expectCells(page, /^http\/web/).toEqual(['http/web', '–', '–', '1', '500 B', '900 B (web)']);
    await expectCells(page, /^web/).toEqual(['web', '500 B', '900 B', '1', expect.stringMatching(/^\d/)]);
    for (const key of 'ab') await teams.root.http(`GET /cache/web/${key}`);
    await page.getByRole('button', { name: 'Refresh' }).click();
    const misses = page.getByRole('table', { name: 'Would a larger cache or quota help?' }).locator('td');
    await expect.poll(() => misses.allTextContents()).toEqual(['http/web', '1', '0%', '100%', '0%', '0%', '0']);
    await page.getByRole('combobox', { name: 'Namespace' }).fill('http/web');
    await page.getByRole('textbox', { name: 'Key' }).fill('a');
    await page.getByRole('button', { name: 'Explain' }).click();
    await page.getByText('Miss: removed by a quota').waitFor();
    expect(await page.locator('body').textContent()).not.toMatch(/mobile|Overview|Permission denied/);
    await expectUsable(page);

    await page.getByRole('button', { name: 'Menu' }).click();
    await page.getByRole('link', { name: 'Accounts' }).click();
    const grantsOfNewToken = async (label: string) => {
      await page.getByLabel('Label').fill(label);
      await page.getByRole('button', { name: 'Create token' }).click();
      await page.getByRole('button', { name: `Revoke ${label}` }).waitFor();
      const { client } = teams.as((await page.locator('pre').textContent())!);
      return (await (await client.accounts()).self()).grants;
    };
    expect(await grantsOfNewToken('laptop')).toEqual([{ namespace: 'web', operations: ['read'] }]);
    await page.getByLabel('Permissions').selectOption('grants');
    await page.getByRole('button', { name: 'Add a namespace' }).click();
    await page.getByRole('group', { name: 'Grant 1' }).getByLabel('Namespace').fill('web/main');
    const second = page.getByRole('group', { name: 'Grant 2' });
    await second.getByLabel('Namespace').fill('web/pr');
    await second.getByLabel('read').uncheck();
    await second.locator('input:invalid').first().waitFor();
    await second.getByLabel('write', { exact: true }).check();
    expect(await grantsOfNewToken('ci')).toEqual([
      { namespace: 'web/main', operations: ['read'] },
      { namespace: 'web/pr', operations: ['write'] },
    ]);
    await expectUsable(page);

    for (const [current, repeated, outcome] of [
      ['first secret', 'other secret', 'do not match'],
      ['wrong secret', 'second secret', 'The current password is wrong'],
      ['first secret', 'second secret', 'Your password was changed'],
    ] as const) {
      await page.getByLabel('Current password').fill(current);
      await page.getByLabel('New password', { exact: true }).fill('second secret');
      await page.getByLabel('Repeat new password').fill(repeated);
      await page.getByRole('button', { name: 'Change password' }).click();
      await page.getByText(outcome).waitFor();
    }
    await page.reload();
    await page.getByRole('button', { name: 'Revoke ci' }).waitFor();
    const authorization = `Basic ${btoa('ann:second secret')}`;
    expect(await teams.as(undefined).status('GET /api/v1/files', undefined, { authorization })).toBe(200);
  });

  it('hides a revoked secret, confirms a loss of the admin role, and reports a changed password without a login', async () => {
    const teams = await startTeams(await testDirectory());
    onTestFinished(() => teams.close());
    await (await teams.root.client.accounts()).addAccount({ name: 'ann', roles: ['admin'], password: 'first secret' });
    const page = await open(`${teams.url}/#/accounts`);
    const choose = (name: string) => page.locator('dialog').getByRole('button', { name }).click();
    await page.getByLabel('User name').fill('ann');
    await page.getByLabel('Password').fill('first secret');
    await page.getByRole('button', { name: 'Log in' }).click();

    await page.getByLabel('Label').fill('ci');
    await page.getByRole('button', { name: 'Create token' }).click();
    await page.locator('pre').waitFor();
    await page.getByRole('button', { name: 'Revoke ci' }).click();
    await choose('Revoke');
    await page.locator('pre').waitFor({ state: 'detached' });

    const role = page.getByLabel('Role: ann');
    await role.selectOption('writer');
    await choose('Cancel');
    await expect.poll(() => role.inputValue()).toBe('admin');
    await role.selectOption('writer');
    await choose('Change role');
    await page.getByRole('button', { name: 'Add account' }).waitFor({ state: 'detached' });
    await page.getByRole('button', { name: 'Revoke browser' }).waitFor();

    // Any other request would find the login revoked, and show the login form.
    await page.route('**/*', (route) =>
      route.request().url().endsWith('/SetPassword') ? route.continue() : route.abort(),
    );
    await page.getByLabel('Current password').fill('first secret');
    await page.getByLabel('New password', { exact: true }).fill('second secret');
    await page.getByLabel('Repeat new password').fill('second secret');
    await page.getByRole('button', { name: 'Change password' }).click();
    await page.getByText('log in with the new one').waitFor();
  });
});
