// The web UI as a member of a team sees it, whose account has grants and a quota: refusals, Back, and links into trees.

import { randomBytes } from 'node:crypto';
import type { Browser, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { everything, startTeams, type Teams } from '../support/access/teams.js';
import { browserPath, openPage, startBrowser } from '../support/browser/open-page.js';
import { uploadTree } from '../support/content/upload-tree.js';
import { describeWith } from '../support/runner/shared.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { testDirectory } from '../support/servers/tiers.js';

const numbered = (count: number) => Array.from({ length: count }, (_, index) => `${index + 1}.txt`);

describeWith('the web UI of a team member in Chromium', 'chromium', browserPath, (program) => {
  const data = suiteDirectory('page-team');
  let browser: Browser;
  let teams: Teams;
  let page: Page;
  let complaints: readonly string[];

  async function logIn({ root, url }: Teams) {
    const grants = [{ namespace: 'web', operations: everything }];
    await (await root.client.accounts()).addAccount({ name: 'ann', roles: [], grants, password: 'correct horse' });
    const opened = await openPage(browser, `${url}/#/files`);
    await opened.page.getByLabel('User name').fill('ann');
    await opened.page.getByLabel('Password').fill('correct horse');
    await opened.page.getByRole('button', { name: 'Log in' }).click();
    await opened.page.getByRole('link', { name: 'web', exact: true }).waitFor();
    return opened;
  }

  beforeAll(async () => {
    browser = await startBrowser(program);
    teams = await startTeams(data, { workers: 3 });
    const { client } = teams.root;
    const paths = [...numbered(25).map((name) => `short/${name}`), ...numbered(1500).map((name) => `long/${name}`)];
    const tree = await uploadTree(client, {
      ...Object.fromEntries(paths.map((path) => [path, 'text'])),
      'docs/年报 1.html': '<h1>Report</h1><script>document.body.replaceChildren()</script>',
    });
    await (await client.namedTrees()).set('web/site', tree);
    await (await client.files()).openTree('web/site', 'web/');
    ({ page, complaints } = await logIn(teams));
  });
  afterEach(() => expect(complaints).toEqual([]));
  afterAll(async () => {
    await browser.close();
    await teams.close();
  });

  const button = (name: string) => page.getByRole('button', { name, exact: true });

  async function visit(route: string): Promise<void> {
    await page.goto('about:blank');
    await page.goto(`${teams.url}/#/${route}`);
  }

  it('names the file that exceeds a quota, and stores the others', async () => {
    await (await teams.root.client.access()).setNamespace({ namespace: 'web/small', quotaBytes: 2 ** 20 });
    await visit('files/web%2Fsmall%2F');
    const files = ['film.mp4', ...numbered(5)].map((name, index) => ({
      name,
      mimeType: 'application/octet-stream',
      buffer: randomBytes(index === 0 ? 3 * 2 ** 20 : 100),
    }));
    await page.locator('input[type=file]:not([webkitdirectory])').setInputFiles(files);
    const panel = page.getByRole('region', { name: 'Uploads' });
    const alert = await panel.getByRole('alert').innerText();
    expect(alert).toMatch(/^A quota would be exceeded.*"web\/small\/film.mp4" was not stored/s);
    expect(await panel.getByRole('heading').innerText()).toBe('5 files stored');
    await expect.poll(() => page.locator('.browser [data-index] a').allInnerTexts()).toEqual(numbered(5));
    await button('Dismiss').click();
  });

  it('advises no other role for a rename beyond the grants', async () => {
    await visit('files/web%2Fdocs%2F');
    await page.getByLabel('Select 年报 1.html').check();
    await button('Rename').click();
    await page.getByLabel('New name').fill('mobile/');
    await page.keyboard.press('Enter');
    const alert = await page.getByRole('dialog').getByRole('alert').innerText();
    expect(alert).toMatch(/^Permission denied. Ask an admin for access.*only in web/s);
  });

  it('does not ask about --cors-origin when its own server has stopped', async () => {
    const own = await startTeams(await testDirectory(), { workers: 3 });
    const { page } = await logIn(own).finally(() => own.close());
    await page.getByRole('link', { name: 'web', exact: true }).click();
    expect(await page.getByRole('alert').innerText()).toMatch(/is the server running\?\s+Try again$/);
    await page.context().close();
  });
});
