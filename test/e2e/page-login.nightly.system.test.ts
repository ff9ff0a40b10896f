// Logins and previews in the web UI. Uses the full Chromium, which has a native login dialog.

import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { connect } from '../../src/client/connect.js';
import { FileClient } from '../../src/client/files/file-client.js';
import { everything, startTeams } from '../support/access/teams.js';
import { browserPath, openPage, startBrowser } from '../support/browser/open-page.js';
import { formHeaders, formOf } from '../support/protocols/multipart.js';
import { describeWith } from '../support/runner/shared.js';
import { serve } from '../support/servers/served.js';
import { testDirectory } from '../support/servers/tiers.js';
import { withDirectory } from '../support/stores/local-store.js';
import { MemoryStore } from '../support/stores/memory-store.js';

/** Fills in ann's password whenever the native login dialog opens. Returns the paths that triggered it. */
async function fillDialogs(page: Page): Promise<string[]> {
  const paths: string[] = [];
  const tools = await page.context().newCDPSession(page);
  tools.on(
    'Fetch.requestPaused',
    ({ requestId }) => void tools.send('Fetch.continueRequest', { requestId }).catch(() => {}),
  );
  tools.on('Fetch.authRequired', ({ requestId, request }) => {
    paths.push(new URL(request.url).pathname);
    const authChallengeResponse = {
      response: 'ProvideCredentials',
      username: 'ann',
      password: 'correct horse',
    } as const;
    tools.send('Fetch.continueWithAuth', { requestId, authChallengeResponse }).catch(() => {});
  });
  await tools.send('Fetch.enable', { handleAuthRequests: true });
  return paths;
}

/** Records a WebM video of 64 × 48 pixels. The UI removes the player of a file that the browser cannot decode. */
async function recordVideo(browser: Browser): Promise<Buffer> {
  const page = await browser.newPage();
  const bytes: number[] = await page.evaluate(`new Promise((resolve) => {
    const canvas = Object.assign(document.createElement('canvas'), { width: 64, height: 48 });
    setInterval(() => canvas.getContext('2d').fillText(Date.now(), 0, Date.now() % 48), 40);
    const recorder = new MediaRecorder(canvas.captureStream(25), { mimeType: 'video/webm;codecs=vp8' });
    const parts = [];
    recorder.ondataavailable = ({ data }) => {
      parts.push(data);
      // More than the header, so the video has frames.
      if (new Blob(parts).size > 1000 && recorder.state === 'recording') recorder.stop();
    };
    recorder.onstop = async () => resolve([...new Uint8Array(await new Blob(parts).arrayBuffer())]);
    recorder.start(100);
  })`);
  await page.close();
  return Buffer.from(bytes);
}

describeWith('the web UI in Chromium', 'chromium', browserPath, (path) => {
  let browser: Browser;
  beforeAll(async () => {
    browser = await startBrowser(path);
  });
  afterAll(() => browser.close());

  it.each([
    { name: 'in a new browser', visitsFirst: [] },
    // The browser then sends the password with every request below the directory of that path.
    { name: 'in a browser that has cached the password', visitsFirst: ['/metrics'] },
  ])('logs in and out through its own form only, $name', ({ visitsFirst }) =>
    withDirectory(async (directory) => {
      const { server, url } = await serve(undefined, { data: join(directory, 'data') });
      const client = connect(url);
      const { page } = await openPage(browser, 'about:blank');
      try {
        await (await client.accounts()).addAccount({ name: 'ann', roles: ['admin'], password: 'correct horse' });
        const dialogs = await fillDialogs(page);
        for (const first of visitsFirst) expect((await page.goto(url + first))?.status()).toBe(200);
        const logInButton = page.getByRole('button', { name: 'Log in' });
        const isLoggedIn = async () => {
          await logInButton.or(page.getByText('Logged in as ann')).waitFor();
          return !(await logInButton.isVisible());
        };
        const logIn = async (password: string) => {
          await page.getByLabel('User name').fill('ann');
          await page.getByLabel('Password').fill(password);
          await logInButton.click();
        };
        await page.goto(url);
        expect(await isLoggedIn()).toBe(false);
        await logIn('wrong horse');
        await page.getByRole('alert').first().waitFor();
        await logIn('correct horse');
        await page.getByText('Logged in as ann').waitFor();
        await page.reload();
        expect(await isLoggedIn()).toBe(true);
        const token = await page.evaluate(
          'JSON.parse(Object.values(localStorage).find((value) => value.includes("token"))).token',
        );
        await page.getByRole('button', { name: 'Log out' }).click();
        const headers = { authorization: `Bearer ${token}` };
        await expect.poll(async () => (await fetch(`${url}/api/v1/files`, { headers })).status).toBe(401);
        await page.reload();
        expect(await isLoggedIn()).toBe(false);
        expect(dialogs).toEqual(visitsFirst);
      } finally {
        await page.context().close();
        client.close();
        await server.close();
      }
    }),
  );

  it('shows a team only its own files, and shares one with a link', async () => {
    const teams = await startTeams(await testDirectory());
    const { page } = await openPage(browser, teams.url);
    try {
      const grants = [{ namespace: 'web', operations: everything }];
      await (await teams.root.client.accounts()).addAccount({
        name: 'ann',
        roles: [],
        grants,
        password: 'correct horse',
      });
      for (const name of ['web/plan.txt', 'mobile/secret.txt']) {
        await teams.root.http('POST /api/v1/files', formOf({ name, content: Buffer.from(name) }), formHeaders);
      }
      await page.getByLabel('User name').fill('ann');
      await page.getByLabel('Password').fill('correct horse');
      await page.getByRole('button', { name: 'Log in' }).click();
      const folder = page.getByRole('link', { name: /^web\/?$/ }).first();
      await folder.waitFor();
      expect(await page.locator('body').textContent()).not.toMatch(/mobile|permission/);
      await folder.click();
      await page.getByRole('link', { name: 'plan.txt' }).click();
      await page.getByRole('button', { name: 'Share' }).click();
      const link = await page.getByRole('textbox', { name: 'Link' }).inputValue();
      expect(await (await fetch(link)).text()).toBe('web/plan.txt');
      await page.goto(`${teams.url}/#/files/mobile`);
      await page.getByText('You may not read this folder').waitFor();
      expect(await page.getByRole('alert').allInnerTexts()).toEqual([]);
    } finally {
      await page.context().close();
      await teams.close();
    }
  });

  it.each([
    { name: 'another tab has noticed first', setUp: '', onExpiry: 'localStorage.clear()' },
    { name: 'the browser stores nothing', setUp: 'Storage.prototype.setItem = undefined', onExpiry: '' },
  ])('keeps an upload when the login ends, although $name', async ({ setUp, onExpiry }) => {
    const teams = await startTeams(await testDirectory());
    const { page } = await openPage(browser, `${teams.url}/#/files`);
    const logIn = async () => {
      await page.getByLabel('User name').fill('ann');
      await page.getByLabel('Password').fill('correct horse');
      await page.getByRole('button', { name: 'Log in' }).click();
      await page.getByText('No files yet').waitFor();
    };
    try {
      const accounts = await teams.root.client.accounts();
      await accounts.addAccount({ name: 'ann', roles: ['admin'], password: 'correct horse' });
      await page.evaluate(setUp);
      await logIn();
      await page.evaluate(onExpiry);
      for await (const { id } of accounts.tokens('ann')) await accounts.revokeToken('ann', id);
      const file = { name: 'a.txt', mimeType: 'text/plain', buffer: Buffer.from('a') };
      await page.getByLabel('Upload files').setInputFiles(file);
      await page.getByText('Your session has expired').waitFor();
      await logIn();
      await page.getByRole('button', { name: 'Resume' }).click();
      await page.getByText('1 file stored').waitFor();
    } finally {
      await page.context().close();
      await teams.close();
    }
  });

  it('lets the page of another site embed signed links', async () => {
    const { server, url } = await serve(new MemoryStore());
    const other = await serve(new MemoryStore());
    const [client, files] = [connect(url), new FileClient({ addresses: [url] })];
    const page = await browser.newPage();
    try {
      const [image, video] = [await page.screenshot(), await recordVideo(browser)];
      const access = await client.access();
      await page.goto(`http://localhost:${other.port}/livez`);
      for (const [name, bytes, tag, width] of [
        ['a.png', image, 'img', 'naturalWidth'],
        ['a.webm', video, 'video', 'videoWidth'],
      ] as const) {
        await files.upload(name, bytes);
        for (const target of [{ file: name }, { blob: (await client.put(bytes)).digest.hash }]) {
          const shown = await page.evaluate(`new Promise((resolve) => {
            const element = document.createElement('${tag}');
            element.onload = element.onloadeddata = element.onerror = () => resolve(element.${width});
            element.src = '${(await access.createLink(target, 600)).url}';
          })`);
          expect(shown, `${name} as a ${Object.keys(target)}`).toBeGreaterThan(0);
        }
      }
    } finally {
      await page.context().close();
      client.close();
      files.close();
      await Promise.all([server.close(), other.server.close()]);
    }
  });

  it('verifies a small video before playing it, and translates what references a blob into Chinese', async () => {
    const { server, url } = await serve(new MemoryStore());
    const files = new FileClient({ addresses: [url] });
    const { chunks } = await files.upload('film.webm', await recordVideo(browser));
    const { page } = await openPage(browser, `${url}/#/files`, { locale: 'zh-CN' });
    try {
      await page.getByRole('link', { name: 'film.webm' }).click();
      await expect.poll(() => page.evaluate('document.querySelector("video")?.videoWidth === 64')).toBe(true);
      expect(await page.locator('video').getAttribute('src')).toMatch(/^blob:/);
      await page.goto(`${url}/#/blob/${chunks[0]!.digest}`);
      await page.getByText('文件 "film.webm" 的第 1 版').waitFor();
    } finally {
      await page.context().close();
      files.close();
      await server.close();
    }
  });
});
