// The web UI in a real browser, from a new user's point of view.

import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import type { Browser, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest';
import { connect } from '../../src/client/connect.js';
import { FileClient } from '../../src/client/files/file-client.js';
import { browserPath, expectAccessible, openPage, startBrowser } from '../support/browser/open-page.js';
import { jobWith } from '../support/build-caches/cache-jobs.js';
import { uploadTree } from '../support/content/upload-tree.js';
import { freePorts } from '../support/network/free-ports.js';
import { describeWith } from '../support/runner/shared.js';
import { serve } from '../support/servers/served.js';
import { withDirectory } from '../support/stores/local-store.js';

const dayMilliseconds = 24 * 3600 * 1000;

describeWith('the web UI in Chromium', 'chromium', browserPath, (path) => {
  let browser: Browser;
  beforeAll(async () => {
    browser = await startBrowser(path);
  });
  afterEach(() => void vi.useRealTimers());
  afterAll(() => browser.close());

  const uploadFolder = async (page: Page, folder: string, says: string) => {
    await page.getByLabel('Upload folder').setInputFiles(folder);
    await page.getByText(says).waitFor();
    await page.getByRole('button', { name: 'Dismiss' }).click();
  };

  it('uploads neither what a folder’s ignore files list nor its record', () =>
    withDirectory(async (directory) => {
      const folder = await jobWith({ 'day/.cairnignore': '.env', 'day/.env': 'key', '.env': '', '.cairn/base': '' });
      const { server, url } = await serve(undefined, { data: join(directory, 'data') });
      try {
        const { page } = await openPage(browser, `${url}/#/files`);
        await page.getByLabel('Upload folder').setInputFiles(folder);
        await page.getByText('2 files stored').waitFor();
        expect(await page.getByText('left out').textContent()).toMatch(/1 file was left out .*day\/\.env/);
      } finally {
        await server.close();
      }
    }));

  it('uploads a folder, and downloads yesterday’s version of a file', () =>
    withDirectory(async (directory) => {
      const folder = join(directory, 'diary');
      await mkdir(join(folder, 'plans'), { recursive: true });
      await writeFile(join(folder, 'plans/garden.txt'), 'Plant beans.');
      await writeFile(join(folder, 'empty'), '');
      // Fakes only the server's clock, not the browser's.
      vi.useFakeTimers({ toFake: ['Date'], now: Date.now() - dayMilliseconds });
      const { server, url } = await serve(undefined, { data: join(directory, 'data') });
      try {
        const { page, complaints } = await openPage(browser, `${url}/#/files`);
        await page.getByText('No files yet').waitFor();
        await uploadFolder(page, folder, '2 files stored');
        vi.useRealTimers();
        await writeFile(join(folder, 'plants.txt'), 'Beans, peas.');
        await writeFile(join(folder, 'plans/garden.txt'), 'Plant peas instead.');
        await uploadFolder(page, folder, '31 B sent, 0 B already stored');

        await page.getByRole('link', { name: 'diary' }).click();
        await page.getByRole('link', { name: 'plans' }).click();
        await page.getByRole('link', { name: 'garden.txt' }).click();
        await page.getByText('Plant peas instead.').waitFor();
        const yesterday = page.getByRole('listitem').filter({ has: page.getByRole('heading', { name: 'yesterday' }) });
        await yesterday.getByRole('link').click();
        await page.getByText('Plant beans.').waitFor();
        const [download] = await Promise.all([
          page.waitForEvent('download'),
          yesterday.getByRole('button', { name: 'Download' }).click(),
        ]);
        expect(download.suggestedFilename()).toBe('garden.txt');
        expect(await readFile(await download.path(), 'utf8')).toBe('Plant beans.');
        expect(complaints).toEqual([]);
        await page.context().close();
      } finally {
        await server.close();
      }
    }));

  it('deletes a folder with more than one page of files, and nothing outside it', () =>
    withDirectory(async (directory) => {
      const { server, url } = await serve(undefined, { data: join(directory, 'data') });
      try {
        const files = new FileClient({ addresses: [url] });
        const inside = Array.from({ length: 130 }, (_, i) => `diary/${i % 2 ? 'old/' : ''}${i}.txt`);
        const beside = ['diary.txt', 'diary2/a.txt'];
        await Promise.all([...inside, ...beside].map((name) => files.upload(name, Buffer.from(name))));
        const { page, complaints } = await openPage(browser, `${url}/#/files/diary/old/`);
        await page.getByRole('link', { name: '1.txt', exact: true }).waitFor();
        // A typed address lacks the encoded slash with which the links to a folder end.
        await page.goto(`${url}/#/files/diary`);
        await page.getByRole('link', { name: 'old', exact: true }).waitFor();
        await page.getByRole('button', { name: 'Delete folder' }).click();
        await page.getByRole('dialog').getByText('130 files').waitFor();
        await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click();
        await page.getByRole('link', { name: 'diary.txt' }).waitFor();
        expect((await files.list()).files.map(({ file_name: name }) => name)).toEqual(beside);
        expect(complaints).toEqual([]);
        await page.context().close();
      } finally {
        await server.close();
      }
    }));

  it('shows the headers that S3 has stored, no marker, and no binary data as a table', () =>
    withDirectory(async (directory) => {
      const { server, url } = await serve(undefined, { data: join(directory, 'data') });
      const client = connect(url);
      try {
        const [files, bytes] = [await client.files(), gzipSync('a,b\n1,2\n')];
        const terms = { contentType: 'text/csv', s3Headers: { 'content-encoding': 'gzip' } };
        await files.uploadStream('s3/encoded.csv', bytes.length, [bytes], terms);
        await files.upload('s3/binary.csv', bytes);
        await files.upload('s3/', new Uint8Array());
        const { page, complaints } = await openPage(browser, `${url}/#/files/s3`);
        await page.getByRole('link', { name: 'encoded.csv' }).waitFor();
        expect(await page.getByRole('row').getByRole('link').allTextContents()).toEqual(['binary.csv', 'encoded.csv']);
        await page.getByRole('link', { name: 'encoded.csv' }).click();
        await page.getByText('content-encoding').waitFor();
        await page.getByRole('button', { name: 'Show as text' }).waitFor();
        await page.goBack();
        await page.getByRole('link', { name: 'binary.csv' }).click();
        await page.getByText('This looks like binary data').waitFor();
        expect(await page.getByRole('table').count()).toBe(0);
        await page.goBack();
        await files.upload('s3/binary.csv', Buffer.from('second'));
        await page.getByRole('button', { name: 'Delete folder' }).click();
        await page.getByRole('dialog').getByText('2 files').waitFor();
        await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click();
        await page.getByText('No files yet').waitFor();
        expect([await Array.fromAsync(files.deleted()), complaints]).toEqual([[], []]);
      } finally {
        client.close();
        await server.close();
      }
    }));

  it('resumes uploads in their order when the server is back', () =>
    withDirectory(async (directory) => {
      const data = join(directory, 'data');
      const listen = [{ protocol: 'all' as const, host: '127.0.0.1', port: (await freePorts(1))[0]! }];
      const lost = await serve(undefined, { data, listen });
      const { page } = await openPage(browser, `${lost.url}/#/files`);
      await page.getByText('No files yet').waitFor();
      await lost.server.close();
      const upload = (text: string) =>
        page
          .getByLabel('Upload files')
          .setInputFiles({ name: 'a.txt', mimeType: 'text/plain', buffer: Buffer.from(text) });
      await upload('old');
      await page.getByText('Waiting for the server').waitFor();
      await upload('newer');
      await page.getByText('Waiting for the previous upload').waitFor();
      const { server, url } = await serve(undefined, { data, listen });
      try {
        await page.getByText('1 file stored').nth(1).waitFor();
        expect(await (await fetch(`${url}/files/a.txt`)).text()).toBe('newer');
        await page.context().close();
      } finally {
        await server.close();
      }
    }));

  it('requires a login, escapes untrusted text, and passes the accessibility checks', () =>
    withDirectory(async (directory) => {
      const { server, url } = await serve(undefined, { data: join(directory, 'data') });
      const client = connect(url);
      const name = '<img src=x onerror=alert(1)>';
      const film = "Ann's film.webm";
      // Large enough that the browser streams it.
      const frames = 'no film '.repeat(2 ** 21 + 1);
      try {
        const hash = await uploadTree(client, {
          'a.txt': '<b>bold</b>',
          [film]: frames,
          'index.html': '<img src=dot.svg>',
          'dot.svg': '<svg xmlns="http://www.w3.org/2000/svg" width="1" height="1"/>',
        });
        await (await client.namedTrees()).set(name, (await client.tree(hash)).hash);
        await (await client.accounts()).addAccount({ name: 'ann', roles: ['admin'], password: 'correct horse' });
        const { page, complaints } = await openPage(browser, url);
        await page.getByLabel('User name').fill('ann');
        await page.getByLabel('Password').fill('wrong horse');
        await page.getByRole('button', { name: 'Log in' }).click();
        await page.getByText('Wrong user name or password').waitFor();
        await page.getByLabel('Password').fill('correct horse');
        await page.getByRole('button', { name: 'Log in' }).click();
        await page.getByText('Logged in as ann').waitFor();

        await page.getByRole('link', { name: 'Trees', exact: true }).click();
        await page.getByRole('link', { name }).click();
        await page.getByRole('link', { name: 'a.txt' }).click();
        await page.getByText('<b>bold</b>').waitFor();
        // The service worker adds credentials to the browser's own requests.
        await expect.poll(() => page.evaluate('navigator.serviceWorker.controller !== null')).toBe(true);
        const rangeResponse = page.waitForResponse(
          (response) => response.url().includes('/blobs/') && response.status() === 206,
        );
        await page.getByRole('link', { name, exact: true }).click();
        await page.getByRole('link', { name: film }).click();
        await rangeResponse;
        await page.getByText('not verified against its digest').waitFor();
        const [download] = await Promise.all([
          page.waitForEvent('download'),
          page.getByRole('button', { name: 'Download', exact: true }).click(),
        ]);
        expect(download.suggestedFilename()).toBe(film);
        expect((await readFile(await download.path(), 'utf8')) === frames).toBe(true);
        // The service worker ignores a tree that is opened by its URL, including its subresources.
        const site = await page.context().newPage();
        await site.goto(`${url.replace('//', '//ann:correct%20horse@')}/trees/${hash}/`);
        expect(await site.evaluate('document.images[0].naturalWidth')).toBe(1);
        await site.close();

        for (const section of ['Files', 'Trees', 'Blobs', 'Store', 'Cluster', 'Accounts']) {
          await page.getByRole('link', { name: section, exact: true }).first().click();
          await page.getByRole('heading', { name: section, level: 1 }).waitFor();
          if (section === 'Cluster') {
            const tasks = page.getByRole('table', { name: 'Background tasks of this server' });
            await tasks.getByRole('cell', { name: 'store-upkeep', exact: true }).waitFor();
          }
          for (const colorScheme of ['light', 'dark'] as const) {
            await page.emulateMedia({ colorScheme });
            await expectAccessible(page);
          }
        }
        await page.getByRole('link', { name: 'Files', exact: true }).click();
        await page
          .getByLabel('Upload files')
          .setInputFiles({ name: 'b.txt', mimeType: 'text/plain', buffer: Buffer.from('b') });
        await page.getByText('1 file stored').waitFor();
        await page.getByRole('button', { name: 'Log out' }).click();
        await page.getByLabel('User name').fill('ann');
        await page.getByLabel('Password').fill('correct horse');
        await page.getByRole('button', { name: 'Log in' }).click();
        await page.getByRole('link', { name: 'b.txt' }).waitFor();
        // Logging out clears the uploads, because the next user may be a different one.
        expect(await page.getByText('1 file stored').count()).toBe(0);
        expect(complaints).toEqual([]);
        await page.context().close();
      } finally {
        client.close();
        await server.close();
      }
    }));
});
