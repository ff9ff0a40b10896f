// Runs examples/album in Chromium behind nginx, with the commands and the configuration of its guide. The tests run in order.

import { type ChildProcess, spawn } from 'node:child_process';
import { cp, mkdir, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { mib } from '../../src/base/units.js';
import { run } from '../clients/toolchains.js';
import { password } from '../support/access/accounts.js';
import { TeamCaller } from '../support/access/teams.js';
import { browserPath, openPage, startBrowser } from '../support/browser/open-page.js';
import { type CuttingProxy, startCuttingProxy } from '../support/network/cutting-proxy.js';
import { freePorts } from '../support/network/free-ports.js';
import { type Proxy as Nginx, nginxProgram, startNginx } from '../support/network/nginx.js';
import { reachable } from '../support/network/reachable.js';
import { type CairnServerProcess, cairnScript, startCairnServer } from '../support/processes/cairn-process.js';
import { projectRoot } from '../support/runner/project-root.js';
import { describeWith } from '../support/runner/shared.js';
import { projectFiles, readProjectFile } from '../support/runner/source-tree.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';

const blockWith = (text: string) =>
  [...readProjectFile('docs/guides/web-application.md').matchAll(/^```\w+\n(.*?)^```/gms)].find(([block]) =>
    block.includes(text),
  )![1]!;
const script = '<script>localStorage.setItem("ran", "yes")</script>';
const svg = `<svg xmlns="http://www.w3.org/2000/svg" width="64" height="32">${script}</svg>`;
const pdf = '%PDF-1.1\n1 0 obj<</Pages<</Kids[<</MediaBox[0 0 99 99]>>]/Count 1>>>>endobj\ntrailer<</Root 1 0 R>>';

it('has fewer than 300 lines', () => {
  const all = projectFiles().filter((path) => path.startsWith('examples/album/'));
  expect(all.map(readProjectFile).join('').split('\n').length).toBeLessThan(300);
});

describeWith('the album', 'chromium and nginx', nginxProgram && browserPath, (program) => {
  const directory = suiteDirectory('album');
  let server: CairnServerProcess;
  /** In front of nginx. */
  let network: CuttingProxy;
  let nginx: Nginx;
  let backend: ChildProcess;
  let app: TeamCaller;
  let browser: Browser;
  let page: Page;
  let origin: string;
  let photo: Buffer;

  async function bash(code: string): Promise<string> {
    const cairn = `cairn() { '${cairnScript}' "$@" <<< '${password}'; }\n`;
    const env = {
      PATH: process.env.PATH,
      CAIRN_SERVER: server?.url,
      XDG_CONFIG_HOME: directory,
      AWS_EC2_METADATA_DISABLED: 'true',
    };
    return (await run('bash', ['--norc', '-euc', cairn + code], [0], { cwd: directory, env })).stdout;
  }

  beforeAll(async () => {
    const [port] = await freePorts(1);
    origin = `http://localhost:${port}`;
    const [addRoot, serve] = blockWith('cairn serve').replace('http://localhost:5173', origin).split('\n');
    await bash(addRoot!);
    const flags = serve!.replace('./', `${directory}/`).split(' ').slice(2);
    server = await startCairnServer([...flags, '--workers', '1'], { ownProcess: true });
    const token = /eyJ\S+/.exec(await bash(blockWith('cairn login')))![0];
    const lines = /listen .*?\n(.*)\}/s.exec(blockWith('proxy_cache'))![1]!;
    nginx = await startNginx(
      nginxProgram!,
      lines.replaceAll('http://127.0.0.1:9000', server.url).replace('proxy_cache cairn', 'proxy_cache kept'),
    );
    network = await startCuttingProxy(nginx.url);
    app = new TeamCaller(nginx.url, token);
    await cp(join(projectRoot, 'examples/album'), directory, {
      recursive: true,
      filter: (path) => !path.endsWith('node_modules'),
    });
    await mkdir(join(directory, 'node_modules'));
    await symlink(projectRoot, join(directory, 'node_modules/cairn'));
    await symlink(join(projectRoot, 'node_modules/vite'), join(directory, 'node_modules/vite'));
    const env = { CAIRN_SERVER: network.url, CAIRN_TOKEN: token, PORT: `${port}` };
    backend = spawn(process.execPath, ['server.js'], { cwd: directory, env, stdio: ['ignore', 'ignore', 'inherit'] });
    await reachable(port!, backend);
    browser = await startBrowser(program);
    ({ page } = await openPage(browser, origin));
    await page.getByText('0.0 of').waitFor();
    // Decoders ignore what follows the image.
    photo = Buffer.concat([await page.screenshot(), Buffer.alloc(1.5 * mib)]);
  });
  afterAll(async () => {
    await browser?.close();
    backend?.kill();
    app?.close();
    await network?.close();
    await nginx?.stop();
    await server?.stop();
  });

  const choose = (name: string, mimeType: string, content: string | Buffer) =>
    page.locator('input:enabled').setInputFiles({ name, mimeType, buffer: Buffer.from(content) });
  const expectWidths = (...widths: number[]) =>
    expect
      .poll(() => page.evaluate('[...document.images].map((each) => each.complete && each.naturalWidth)'))
      .toEqual(widths);

  it('uploads over connections that break, and shows images that have no extension', async () => {
    network.cutAfterBytesToServer = mib;
    network.cutAll();
    await choose('a', 'image/png', photo);
    await expectWidths(1200);
    network.cutAfterBytesToServer = Number.POSITIVE_INFINITY;
    await choose('b', 'image/svg+xml', svg);
    await expectWidths(1200, 64);
  });

  it('downloads no photo at the second visit', async () => {
    const today = () => new Date().getUTCDate();
    const visit = async () => {
      const before = network.bytesToClient;
      await page.goto('about:blank');
      await page.goto(origin);
      await expectWidths(1200, 64);
      return network.bytesToClient - before;
    };
    const day = today();
    await visit();
    const bytes = await visit();
    // The links change at midnight.
    expect(day === today() ? bytes : await visit()).toBeLessThan(50_000);
  });

  it('shows a PDF in a frame, saves it under its name, and deletes it', async () => {
    await choose('c', 'application/pdf', pdf);
    const frame = () => page.frames().find((each) => each.url().endsWith('/c'));
    await expect.poll(() => frame()?.evaluate('document.contentType')).toBe('application/pdf');
    const saved = page.waitForEvent('download');
    await page.getByText('Download').last().click();
    expect((await saved).suggestedFilename()).toMatch(/^c(\.pdf)?$/);
    await page.getByText('Delete').last().click();
    await page.locator('iframe').waitFor({ state: 'detached' });
  });

  it('frees the quota of a canceled upload', async () => {
    const sessionsCount = async () => (await (await app.client.files()).listUploadSessions()).length;
    await page.route(/session\?.*\boffset=/, () => {});
    await choose('d', 'image/png', photo);
    await expect.poll(sessionsCount).toBe(1);
    await page.getByRole('button', { name: 'Cancel' }).click();
    await expect.poll(sessionsCount).toBe(0);
    await page.unrouteAll();
  });

  it('shows another visitor nothing', async () => {
    const { page: other } = await openPage(browser, origin);
    await other.getByText('0.0 of').waitFor();
    expect(await other.locator('figure').count()).toBe(0);
  });

  it('has nginx cache public files, which any page embeds, and no private one', async () => {
    await bash(`echo '${svg}' > logo.svg\n${blockWith('--public')}`);
    await page.goto(origin);
    await expectWidths(1200, 64);
    await page.evaluate(
      `document.body.append(Object.assign(new Image(), { src: '${nginx.url}/files/site/logo.svg' }))`,
    );
    await expectWidths(1200, 64, 64);
    await app.http('PUT /files/users/x/private', 'private');
    const { pathname } = new URL(
      (await (await app.client.access()).createLink({ file: 'users/x/private', stableSeconds: 3600 })).url,
    );
    const stranger = new TeamCaller(nginx.url, undefined);
    const statuses = async () => [
      await stranger.status('GET /files/site/logo.svg'),
      await app.status('GET /files/users/x/private'),
      await stranger.status('GET /files/users/x/private'),
      await stranger.status(`GET ${pathname}`),
    ];
    expect(await statuses()).toEqual([200, 200, 401, 200]);
    await bash('cairn file rm site/logo.svg users/x/private');
    expect(await statuses()).toEqual([200, 404, 401, 404]);
    stranger.close();
  });

  it.each([
    ['text/html', `<p>shown</p>${script}`],
    ['image/svg+xml', svg],
    ['application/xhtml+xml', `<html xmlns="http://www.w3.org/1999/xhtml">${script}</html>`],
    ['text/xml', svg],
  ])("shows %s, and runs no script of it in Cairn's origin", async (type, content) => {
    await app.http('PUT /files/users/x/active', content, { 'content-type': type });
    const { url } = await (await app.client.access()).createLink({ file: 'users/x/active', inline: true });
    await page.setExtraHTTPHeaders({ authorization: `Bearer ${app.token}` });
    for (const each of [url, `${nginx.url}/files/users/x/active?disposition=inline`]) {
      await page.goto(each);
      expect(await page.evaluate('[document.contentType, localStorage.getItem("ran")]')).toEqual([type, null]);
    }
  });
});
