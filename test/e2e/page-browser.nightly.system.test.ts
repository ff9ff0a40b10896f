// The web UI's folder browser, previews and manual, in a real browser and on a server with accounts.

import { execFileSync } from 'node:child_process';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { hashHex } from '../../src/base/digest.js';
import type { CairnClient } from '../../src/client/cairn-client.js';
import { connect } from '../../src/client/connect.js';
import { FileClient } from '../../src/client/files/file-client.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { browserPath, expectAccessible, openPage, startBrowser } from '../support/browser/open-page.js';
import { type TestTree, uploadTree } from '../support/content/upload-tree.js';
import { describeWith } from '../support/runner/shared.js';
import { type Served, serve } from '../support/servers/served.js';

const login = { user: 'ann', password: 'correct horse' };
const picture = '<svg xmlns="http://www.w3.org/2000/svg" width="640" height="320" onload="alert(1)"/>';

describeWith('the folder browser in Chromium', 'chromium', browserPath, (program) => {
  let browser: Browser;
  let directory: string;
  let served: Served;
  let client: CairnClient;
  let files: FileClient;
  let page: Page;
  let complaints: readonly string[];
  const alerts: string[] = [];

  beforeAll(async () => {
    browser = await startBrowser(program);
    directory = await mkdtemp(join(tmpdir(), 'cairn-page-'));
    served = await serve(undefined, { data: join(directory, 'data'), gateways: ['http'] });
    const first = connect(served.url);
    await (await first.accounts()).addAccount({ name: login.user, roles: ['admin'], password: login.password });
    first.close();
    client = connect(served.url, login);
    files = new FileClient({ addresses: [served.url], ...login });
    ({ page, complaints } = await openPage(browser, `${served.url}/#/files`));
    page.on('dialog', (dialog) => {
      alerts.push(dialog.message());
      void dialog.dismiss();
    });
    await page.getByLabel('User name').fill(login.user);
    await page.getByLabel('Password').fill(login.password);
    await button('Log in').click();
    await page.getByText('No files yet').waitFor();
  });
  afterEach(() => expect([...complaints, ...alerts]).toEqual([]));
  afterAll(async () => {
    await browser.close();
    client.close();
    files.close();
    await served.server.close();
    await rm(directory, { recursive: true });
  });

  const button = (name: string) => page.getByRole('button', { name, exact: true });
  const link = (name: string) => page.getByRole('main').getByRole('link', { name, exact: true });
  const inDialog = (name: string) => page.getByRole('dialog').getByRole('button', { name, exact: true });
  const heading = (name: string) => page.getByRole('heading', { name, exact: true, level: 1 }).waitFor();
  const visit = (route: string) => page.goto(`${served.url}/#/${route}`);
  const listed = () => page.locator('.browser [data-index] a').allInnerTexts();
  const stored = async (prefix: string) => (await files.list({ prefix })).files.map((file) => file.file_name);
  const storeTree = async (name: string, tree: TestTree) =>
    (await client.namedTrees()).set(name, (await client.tree(await uploadTree(client, tree))).hash);

  /** Drags a path in from the desktop. */
  async function drop(path: string, outcome: string): Promise<void> {
    const devtools = await page.context().newCDPSession(page);
    const drag = (type: 'dragEnter' | 'dragOver' | 'drop') =>
      devtools.send('Input.dispatchDragEvent', {
        type,
        x: 600,
        y: 400,
        data: { items: [], files: [path], dragOperationsMask: 1 },
      });
    await drag('dragEnter');
    await page.getByText('Drop to upload').waitFor();
    await drag('dragOver');
    await drag('drop');
    await page.getByText(outcome).waitFor();
    await button('Dismiss').click();
  }

  async function download(name: string): Promise<{ name: string; path: string }> {
    const [saved] = await Promise.all([page.waitForEvent('download'), button(name).click()]);
    return { name: saved.suggestedFilename(), path: await saved.path() };
  }

  async function downloadedPaths(name: string): Promise<string[]> {
    const listing = execFileSync('tar', ['-tf', (await download(name)).path], { encoding: 'utf8' });
    return listing.split('\n').filter((path) => /[^/]$/.test(path));
  }

  it('drops a folder, shows the diff of an edit, shares a link, downloads the folder and clears a cache', async () => {
    const folder = join(directory, 'garden');
    const plan = join(folder, 'plan.txt');
    await mkdir(join(folder, '照片'), { recursive: true });
    await mkdir(join(folder, 'unused'));
    await writeFile(join(folder, '照片/bed.svg'), picture);
    await writeFile(plan, 'Dig.\nPlant beans.\nWater.\n');
    await visit('files');
    await drop(folder, '2 files stored');
    await page.getByText('1 empty folder was left out (garden/unused)').waitFor();
    await link('garden').click();
    await expect.poll(listed).toEqual(['照片', 'plan.txt']);
    await expectAccessible(page);

    const edited = 'Dig.\nPlant <b>peas</b>.\nWater.\n';
    await writeFile(plan, edited);
    await drop(plan, '1 file stored');
    await link('plan.txt').click();
    await page.getByTitle(hashHex(digestBlob(Buffer.from(edited)).hash)).waitFor();
    await expectAccessible(page);
    await link('Changes Version 2').click();
    await expect.poll(() => page.locator('del').allTextContents()).toEqual(['Plant beans.']);
    expect(await page.locator('ins').allTextContents()).toEqual(['Plant <b>peas</b>.']);
    expect(await page.locator('mark').allTextContents()).toEqual(['beans', '<b>peas</b>']);
    await expectAccessible(page);

    await link('plan.txt').click();
    await button('Share').click();
    const shared = await page.getByLabel('Link', { exact: true }).inputValue();
    expect(await (await fetch(shared)).text()).toBe(edited);
    await expectAccessible(page);
    await inDialog('Close').click();

    await link('garden').click();
    const archive = await download('Download folder');
    expect(archive.name).toBe('garden.tar');
    const copy = await mkdtemp(join(directory, 'copy-'));
    execFileSync('tar', ['-xf', archive.path, '-C', copy]);
    execFileSync('diff', ['-r', '-x', 'unused', folder, copy]);

    const key = `${served.url}/cache/web/a`;
    const headers = { authorization: `Basic ${btoa(`${login.user}:${login.password}`)}` };
    expect((await fetch(key, { method: 'PUT', body: 'output', headers })).ok).toBe(true);
    await visit('cache');
    await button('Clear http/web').click();
    await inDialog('Clear').waitFor();
    await expectAccessible(page);
    await inDialog('Clear').click();
    await page.getByText('Cleared http/web: 1 key deleted.').waitFor();
    expect((await fetch(key, { method: 'HEAD', headers })).status).toBe(404);
    await button('Clear http/web').waitFor({ state: 'detached' });
    await expectAccessible(page);
  });

  it('sorts, searches, selects, renames and deletes', async () => {
    for (const name of ['IMG_10.txt', 'IMG_2.txt', 'IMG_1.txt', 'old/img_3.txt'])
      await files.upload(`trip/${name}`, name);
    await visit('files/trip%2F');
    await expect.poll(listed).toEqual(['old', 'IMG_1.txt', 'IMG_2.txt', 'IMG_10.txt']);
    await button('Size').click();
    await expect.poll(listed).toEqual(['old', 'IMG_10.txt', 'IMG_1.txt', 'IMG_2.txt']);
    await link('IMG_10.txt').click();
    await link('Next').click();
    await heading('IMG_1.txt');
    await link('trip').click();
    await button('Name').click();

    await page.getByLabel('Select old').check();
    await page.getByLabel('Select IMG_2.txt').click({ modifiers: ['Shift'] });
    expect(await downloadedPaths('Download')).toEqual(['IMG_1.txt', 'IMG_2.txt', 'old/img_3.txt']);
    // The search hides two of the selected entries, which must then survive.
    await page.getByRole('searchbox').fill('g_2');
    await page.getByText('1 selected').waitFor();
    await button('Delete').click();
    await inDialog('Delete').click();
    await page.getByText('No names match').waitFor();
    expect(await stored('trip/')).toEqual(['trip/IMG_1.txt', 'trip/IMG_10.txt', 'trip/old/img_3.txt']);

    await page.getByRole('searchbox').fill('_3');
    await page.getByLabel('Include subfolders').check();
    await link('old/img_3.txt').click();
    await heading('img_3.txt');
    await page.goBack();
    await page.getByLabel('Select old/img_3.txt').check();
    await button('Rename').click();
    await page.getByLabel('New name').fill('trip/IMG_1.txt');
    await inDialog('Rename').click();
    await page.getByRole('dialog').getByRole('alert').waitFor();
    await expectAccessible(page);
    await page.getByLabel('New name').fill('trip/new/');
    await inDialog('Rename').click();
    await expect.poll(listed).toEqual(['new/img_3.txt']);

    await visit('files');
    await page.getByLabel('Select trip').check();
    await button('Rename').click();
    await page.getByLabel('New name').fill('tour');
    await inDialog('Rename').click();
    await link('tour').waitFor();
    expect(await stored('t')).toEqual(['tour/IMG_1.txt', 'tour/IMG_10.txt', 'tour/new/img_3.txt']);
  });

  it('does not delete a file that is moved out of the folder before the confirmation', async () => {
    await files.upload('old/a.txt', 'a');
    const { file_id } = await files.upload('old/b.txt', 'b');
    await visit('files/old%2F');
    await link('b.txt').waitFor();
    await button('Delete folder').click();
    await page.getByRole('dialog').getByText('2 files').waitFor();
    await files.rename(file_id, 'old.txt');
    await inDialog('Delete').click();
    await heading('Files');
    expect(await stored('old')).toEqual(['old.txt']);
  });

  it('closes the dialog that deletes a folder when the user goes back to another folder', async () => {
    await files.upload('outer/inner/a.txt', 'a');
    await visit('files/outer%2F');
    await link('inner').click();
    await link('a.txt').waitFor();
    await button('Delete folder').click();
    await inDialog('Delete').waitFor();
    await page.goBack();
    await page.getByRole('dialog').waitFor({ state: 'hidden' });
    await expect.poll(listed).toEqual(['inner']);
  });

  it('asks before a rename merges two folders', async () => {
    for (const name of ['merge/from/a', 'merge/into/b']) await files.upload(name, name);
    await visit('files/merge%2F');
    await page.getByLabel('Select from').check();
    await button('Rename').click();
    await page.getByLabel('New name').fill('merge/into');
    await inDialog('Rename').click();
    const confirmation = page.getByRole('dialog', { name: 'Merge merge/from/ into merge/into/?' });
    await confirmation.getByRole('button', { name: 'Cancel' }).click();
    await inDialog('Rename').click();
    await confirmation.waitFor();
    expect(await stored('merge/')).toEqual(['merge/from/a', 'merge/into/b']);
    await inDialog('Merge').click();
    await expect.poll(listed).toEqual(['into']);
    expect(await stored('merge/')).toEqual(['merge/into/a', 'merge/into/b']);
  });

  it('opens a tree as files, snapshots them, and compares the versions', async () => {
    await storeTree('site', { 'css/a.css': 'red\n', 'css/b.css': '', latest: { link: 'css' } });
    await visit('tree/site');
    await button('Open as files').click();
    await inDialog('Open as files').click();
    await page.getByText('Left out: 1 symlink').waitFor();
    await files.upload('site/css/a.css', 'blue\n');
    await button('Snapshot').click();
    await inDialog('Snapshot').click();
    await link('Changes Version 2').click();
    await link('css/a.css').click();
    await expect.poll(() => page.locator('del, ins').allTextContents()).toEqual(['red', 'blue']);
    await visit('tree/site/2/css');
    expect(await downloadedPaths('Download folder')).toEqual(['a.css', 'b.css']);
    await expectAccessible(page);
    await visit('tree/site/1');
    await button('Open as files').click();
    await inDialog('Open as files').click();
    await inDialog('Add versions').click();
    await button('Snapshot').waitFor();
    expect(await files.find('site/css/a.css')).toMatchObject({ version: 3, file_size: 4 });
    await files.upload('site/css', 'a file with the name of a folder');
    await button('Download folder').click();
    await page.getByRole('alert').getByText('site/css/a.css').waitFor();
    await button('Close').click();
    await expectAccessible(page);
  });

  it('shows who changed a folder, and why', async () => {
    const names = await client.namedTrees();
    const source = await uploadTree(client, { rows: '' });
    const messages = ['Add <b>a</b>', 'Add b'];
    for (const [at, path] of ['a', 'b'].entries()) await names.replace('why', path, source, { message: messages[at] });
    await visit('tree/why/2/a');
    const notes = () => page.locator('.version .note:not(.quiet)').allTextContents();
    await expect.poll(notes).toEqual(messages.toReversed());
    expect(await page.locator('.version .note.quiet').first().textContent()).toContain(login.user);
    await page.getByLabel('Only versions that changed this path').check();
    await expect.poll(notes).toEqual(messages.slice(0, 1));
    await expectAccessible(page);
  });

  it('previews Markdown, PDF, other encodings and images, and runs none of their scripts', async () => {
    const printer = await browser.newPage();
    await printer.setContent('<p style="break-after: page">First sheet</p><p>Second sheet</p>');
    const contents = {
      'README.md':
        '# Beans &amp; peas\n\n![Bed](bed.svg) [Report](report.pdf) [Run](javascript:alert(1))\n\n<img src=x onerror=alert(1)>',
      'bed.svg': picture,
      'report.pdf': await printer.pdf(),
      'table.csv': Buffer.from('\ufeff姓名,Köln\n1,2', 'utf16le'),
      'video.mp4': 'not a video',
    };
    await printer.close();
    for (const [name, content] of Object.entries(contents)) await files.upload(`media/${name}`, content);
    await visit('files/media%2F');
    await button('Thumbnails').click();
    await expect.poll(() => page.evaluate('document.querySelector(".thumbnail img")?.naturalWidth === 320')).toBe(true);
    await expectAccessible(page);
    await button('List').click();

    await link('README.md').click();
    await page.getByRole('heading', { name: 'Beans & peas' }).waitFor();
    await page.getByText('<img src=x onerror=alert(1)>').waitFor();
    await expect.poll(() => page.evaluate('document.querySelector(".markdown img")?.naturalWidth === 640')).toBe(true);
    expect(await page.locator('.markdown a').allTextContents()).toEqual(['Report']);
    await expectAccessible(page);
    await link('Report').click();
    await page.getByText('First sheet').waitFor();
    await button('Next page').click();
    await page.getByText('Second sheet').waitFor();
    await expectAccessible(page);
    await link('Next').click();
    await expect.poll(() => page.locator('.sheet th').allTextContents()).toEqual(['姓名', 'Köln']);
    await expectAccessible(page);
    await button('Source').click();
    expect(await page.locator('[data-line="2"]').textContent()).toBe('1,2');
    await link('Next').click();
    await page.getByText('cannot decode the file').waitFor();
  });

  it('loads the character map that a PDF names', async () => {
    const font = '/BaseFont /STSong-Light';
    const system = '/CIDSystemInfo << /Registry (Adobe) /Ordering (GB1) /Supplement 4 >>';
    const text = 'BT /F 24 Tf 20 50 Td <59D3540D> Tj ET';
    const objects = [
      '<< /Type /Catalog /Pages 2 0 R >>',
      '<< /Type /Pages /Kids [3 0 R] /Count 1 >>',
      '<< /Type /Page /Parent 2 0 R /MediaBox [0 0 200 100] /Resources << /Font << /F 4 0 R >> >> /Contents 6 0 R >>',
      `<< /Type /Font /Subtype /Type0 ${font} /Encoding /UniGB-UCS2-H /DescendantFonts [5 0 R] >>`,
      `<< /Type /Font /Subtype /CIDFontType0 ${font} ${system} /FontDescriptor << /FontName /STSong-Light /Flags 6 >> >>`,
      `<< /Length ${text.length} >>\nstream\n${text}\nendstream`,
    ].map((object, index) => `${index + 1} 0 obj\n${object}\nendobj\n`);
    await files.upload('chinese/sheet.pdf', `%PDF-1.4\n${objects.join('')}trailer\n<< /Root 1 0 R >>\n%%EOF\n`);
    await visit('files/chinese%2F');
    await link('sheet.pdf').click();
    await expect.poll(() => page.locator('main').textContent()).toContain('姓名');
  });

  it('reports a missing name, until a new folder of that name has a file', async () => {
    await visit('named/plans');
    await page.getByRole('alert').getByText('Not found').waitFor();
    await visit('files');
    await button('New folder').click();
    await page.getByRole('dialog').getByLabel('Name').fill('..');
    await inDialog('New folder').click();
    await page.getByText('must not be blank').waitFor();
    await page.getByRole('dialog').getByLabel('Name').fill('plans');
    await inDialog('New folder').click();
    await page.getByRole('heading', { name: 'plans' }).waitFor();
    await page
      .locator('input[type=file]')
      .last()
      .setInputFiles({ name: 'a.txt', mimeType: 'text/plain', buffer: Buffer.from('a') });
    await expect.poll(() => files.find('plans/a.txt')).toBeDefined();
    await visit('named/plans');
    await expect.poll(listed).toEqual(['a.txt']);
  });

  it('renders only the visible rows of 100,000, and reaches all of them by keyboard and by search', async () => {
    await storeTree(
      'many',
      Object.fromEntries(Array.from({ length: 100_000 }, (_, i) => [`f${i + 1}`, { link: 'a' }])),
    );
    await visit('tree/many');
    await page.getByText('100,000 files').waitFor();
    const focused = () => page.evaluate('document.activeElement.title');
    for (const layout of ['Thumbnails', 'List']) {
      await button(layout).click();
      await page.getByTitle('f1', { exact: true }).press('End');
      await expect.poll(focused).toBe('f100000');
      expect((await listed()).length).toBeLessThan(200);
      await page.keyboard.press('Home');
      await expect.poll(focused).toBe('f1');
    }
    await expectAccessible(page);
    await page.getByRole('searchbox').fill('54321');
    await expect.poll(listed).toEqual(['f54321 → a']);
  });

  it('returns to the position in the manual on Back', async () => {
    await visit('docs/guides/files.md/folders');
    const onward = link('Signed links').first();
    await onward.focus();
    const position = await page.evaluate('scrollBy(0, 37), scrollY');
    await onward.dispatchEvent('click');
    await heading('Signed links');
    await page.goBack();
    await onward.waitFor();
    await expect.poll(() => page.evaluate('scrollY')).toBe(position);
  });

  it('previews and shares a file without an extension by its stored type', async () => {
    const show = async (content: string | Uint8Array, contentType: string) => {
      const { file_id: id } = await files.upload(`typed/${content.length}`, content, { contentType });
      await page.goto(`${served.url}/#/file/${id}`);
    };
    await show(picture, 'image/svg+xml');
    await expect.poll(() => page.evaluate('document.querySelector(".viewer img")?.naturalWidth')).toBe(640);
    await show(Uint8Array.of(0x61, 0xe9, 0x62), 'text/plain; charset=windows-1251');
    await page.getByText('aйb').waitFor();
    await button('Share').click();
    await page.getByLabel('Show in the browser').check();
    const shared = async () => fetch(await page.locator('dialog input[readonly]').inputValue(), { method: 'HEAD' });
    await expect.poll(async () => (await shared()).headers.get('content-disposition')).toMatch(/^inline/);
    await button('Close').click();
  });

  it('starts the list in the top third of a phone, and shows the ends of long names', async () => {
    await files.upload(`users/ann/${'a long day at the sea, '.repeat(4)}0042.jpg`, 'x');
    await page.setViewportSize({ width: 375, height: 667 });
    await page.goto(`${served.url}/#/files/${encodeURIComponent('users/ann/')}`);
    const link = page.getByRole('link', { name: /0042.jpg$/ });
    const [row, end] = [(await link.boundingBox())!, (await link.getByText('0042.jpg').boundingBox())!];
    expect(row.y).toBeLessThan(667 / 3);
    expect(end.x + end.width).toBeLessThanOrEqual(row.x + row.width + 1);
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(375);
    await expectAccessible(page);
    await page.setViewportSize({ width: 1200, height: 800 });
  });

  it('renders the manual without a login', async () => {
    const reader = await openPage(browser, `${served.url}/#/docs/guides/web-ui.md`, {
      viewport: { width: 375, height: 700 },
    });
    await reader.page.getByRole('link', { name: 'named tree' }).first().click();
    await expect.poll(() => reader.page.evaluate('document.activeElement.textContent === "Named trees"')).toBe(true);
    expect(await reader.page.evaluate('document.documentElement.scrollWidth')).toBe(375);
    await expectAccessible(reader.page);
    expect(reader.complaints).toEqual([]);
    await reader.page.context().close();
  });
});
