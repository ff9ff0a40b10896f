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
  const link = (name: string) => page.getByRole('main').getByRole('link', { name, exact: true });
  const heading = (name: string) => page.getByRole('heading', { name, exact: true, level: 1 }).waitFor();
  const place = () => page.evaluate('[scrollY, document.activeElement.title || document.activeElement.tagName]');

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

  /** Scrolls until the entry is rendered, opens it, and returns the position at which it was opened. */
  async function open(name: string, count: number): Promise<number> {
    await page.getByText(`${count.toLocaleString('en')} files`).waitFor();
    await page.getByText('Loading…').waitFor({ state: 'detached' });
    await page.evaluate(`scrollTo(0, document.body.scrollHeight * ${Number.parseInt(name, 10) / count} - 300)`);
    await link(name).scrollIntoViewIfNeeded();
    await link(name).focus();
    const position = await page.evaluate<number>('scrollY');
    expect(position).toBeGreaterThan(0);
    await page.keyboard.press('Enter');
    await heading(name);
    return position;
  }

  it.each([
    { route: 'files/web%2Fshort%2F', layout: 'List', count: 25, name: '23.txt' },
    { route: 'files/web%2Flong%2F', layout: 'List', count: 1500, name: '1172.txt' },
    { route: 'files/web%2Flong%2F', layout: 'Thumbnails', count: 1500, name: '1172.txt' },
    { route: 'tree/web%2Fsite/1/short', layout: 'List', count: 25, name: '23.txt' },
    { route: 'tree/web%2Fsite/1/long', layout: 'Thumbnails', count: 1500, name: '1490.txt' },
    { route: 'tree/web%2Fsite/1/long', layout: 'List', count: 1500, name: '1172.txt' },
  ])('goes Back to the opened entry: $route as $layout', async ({ route, layout, count, name }) => {
    await visit(route);
    await button(layout).click();
    const position = await open(name, count);
    await page.goBack();
    await expect.poll(place).toEqual([position, name]);
    await page.goForward();
    await heading(name);
    await page.goBack();
    await expect.poll(place).toEqual([position, name]);
  });

  it('goes Back to a search, and to an entry that has moved', async () => {
    await visit('files/web%2Flong%2F');
    await page.getByRole('searchbox').fill('txt');
    await page.getByLabel('Include subfolders').waitFor();
    await open('1172.txt', 1500);
    await page.evaluate(`localStorage.setItem('cairn.order', '{"by":"name","isDescending":true}')`);
    await page.goBack();
    await expect.poll(place).toEqual([expect.any(Number), '1172.txt']);
    expect((await link('1172.txt').boundingBox())!.y).toSatisfy((y: number) => y > 0 && y < 800);
    expect(await page.getByRole('searchbox').inputValue()).toBe('txt');
    // The place is restored only once.
    await button('Thumbnails').click();
    await page.locator('.grid').waitFor();
    expect(await place()).toEqual([expect.any(Number), 'BUTTON']);
    await button('List').click();
  });

  it.each(['opened', 'selected'])("shares a tree's file under its name: %s", async (how) => {
    await visit('tree/web%2Fsite/1/docs');
    await (how === 'opened' ? link('年报 1.html') : page.getByLabel('Select 年报 1.html')).click();
    await heading(how === 'opened' ? '年报 1.html' : 'docs');
    await button('Share').click();
    const shown = () => page.getByRole('dialog').getByLabel('Link', { exact: true }).inputValue();
    const url = await shown();
    expect(decodeURIComponent(url.slice(url.lastIndexOf('/')))).toBe('/年报 1.html');

    const { page: stranger } = await openPage(browser, 'about:blank');
    await stranger.setContent(`<a href="${url}">link</a>`);
    const [saved] = await Promise.all([stranger.waitForEvent('download'), stranger.getByRole('link').click()]);
    expect(saved.suggestedFilename()).toBe('年报 1.html');
    await page.getByLabel('Show in the browser').check();
    await expect.poll(shown).not.toBe(url);
    await stranger.goto(await shown());
    expect(await stranger.locator('body').innerText()).toBe('Report');
    await stranger.context().close();
  });
});
