// A short tour of the web UI, the browser library and stock connect-web in the engines other than Chromium, behind the manual's nginx.

import { writeFileSync } from 'node:fs';
import { readFile, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type StockApplication, startStockApplication, tourResults } from '../clients/stock-clients.js';
import { installed } from '../clients/toolchains.js';
import { freshBlob } from '../conformance/wire-blobs.js';
import { password } from '../support/access/accounts.js';
import { DrivenBrowser, drivers } from '../support/browser/web-driver.js';
import { useAuthority } from '../support/network/certificates.js';
import { documentedProxies } from '../support/network/documented-proxies.js';
import { nginxProgram, type Proxy as RunningProxy } from '../support/network/nginx.js';
import { describeWith } from '../support/runner/shared.js';

const pdf = `%PDF-1.1
1 0 obj<</Pages<</Kids[2 0 R]/Count 1>>>>endobj
2 0 obj<</MediaBox[0 0 99 99]/Contents 3 0 R/Resources<</Font<</A<</Subtype/Type1/BaseFont/Courier>>>>>>>>endobj
3 0 obj<</Length 33>>stream
BT /A 9 Tf 9 50 Td (A page) Tj ET
endstream endobj
trailer<</Root 1 0 R>>`;
const fileInput = '//input[@type="file"][not(@webkitdirectory)]';

describeWith('in', 'nginx', nginxProgram, () => {
  const authority = useAuthority();
  let application: StockApplication;
  let proxy: RunningProxy;
  beforeAll(async () => {
    application = await startStockApplication();
    proxy = await documentedProxies.nginx(application.serverUrl, authority.server);
  });
  afterAll(async () => {
    await proxy?.stop();
    await application?.stop();
  });

  /** Resolves with the path. A file that is saved again gets another time. */
  async function save(name: string, content: string | Uint8Array): Promise<string> {
    const path = join(application.directory, name);
    await writeFile(path, content);
    await utimes(path, content.length, content.length);
    return path;
  }

  for (const engine of ['firefox', 'webkit'] as const) {
    describeWith(engine, drivers[engine], installed(drivers[engine]), () => {
      let browser: DrivenBrowser;
      beforeAll(async () => {
        browser = await DrivenBrowser.open(engine);
      });
      afterAll(() => browser?.close());

      it('the web UI logs in, uploads, lists, previews and downloads', async () => {
        await browser.visit(`${proxy.url}/#/files`);
        await browser.fill('//input[@name="name"]', 'root');
        await browser.fill('//input[@name="password"]', password);
        await browser.click('//button[@type="submit"]');
        const large = Buffer.from(freshBlob(3_000_000).bytes);
        await browser.fill(fileInput, `${await save(`${engine}.pdf`, pdf)}\n${await save(`${engine}.bin`, large)}`);
        const link = (extension: string) => `//main//a[contains(., "${engine}.${extension}")]`;
        for (const extension of ['pdf', 'bin']) await browser.find(link(extension));
        expect(await browser.evaluate('document.querySelector("main").textContent')).toContain('today');
        expect(await browser.evaluate('getComputedStyle(document.querySelector("select")).appearance')).toBe('none');

        await browser.click(link('pdf'));
        await browser.find('//canvas/following-sibling::p[. = "A page"]');

        await browser.visit(`${proxy.url}/#/files`);
        await browser.click(link('bin'));
        await browser.find(`//h1[contains(., "${engine}.bin")]`);
        await browser.click('//main//*[self::a or self::button][. = "Download"]');
        await expect.poll(async () => large.equals(await readFile(join(browser.home, `${engine}.bin`)))).toBe(true);

        await browser.visit(`${proxy.url}/#/overview`);
        await browser.find('//h1[. = "Overview"]');
      });

      it.each([
        ['WebSocket', 'coreCalls', true],
        ['WebSocket in JSON', 'coreCalls', false],
        ['gRPC-Web', 'unaryCalls', 'grpc-web'],
      ] as const)('connect-web calls over %s, with and without the proxy', async (_, calls, option) => {
        await browser.visit(application.pageUrl);
        await browser.find(fileInput);
        for (const url of [application.serverUrl, proxy.url])
          expect(await browser.evaluate(application.tour(calls, url, option)), url).toEqual(tourResults[calls]);
      });

      it('the library stores a picked file, and its stream', async () => {
        await browser.visit(application.pageUrl);
        await browser.fill(fileInput, await save(`picked-${engine}`, freshBlob(3_000_000).bytes));
        expect(await browser.evaluate(application.tour('library', proxy.url))).toEqual(Array(4).fill(3_000_000));
      });

      it('the library refuses a picked file that is saved again during its upload', async () => {
        const path = await save(`mixed-${engine}`, Buffer.alloc(30_000_000, engine));
        application.hooks.onInterrupt = () => writeFileSync(path, Buffer.alloc(30_000_000, 'other'));
        await browser.visit(application.pageUrl);
        await browser.fill(fileInput, path);
        expect(await browser.evaluate(application.tour('interruptedUpload', proxy.url))).toBe('failed_precondition');
        expect((await application.get(`/files/mixed-${engine}`)).status).toBe(404);
      });

      it.each([1_000_000, 3_000_000])(
        'the library refuses a picked file that is saved again with %i bytes',
        async (bytes) => {
          const name = `changed-${engine}-${bytes}`;
          await browser.visit(application.pageUrl);
          await browser.fill(fileInput, await save(name, freshBlob(2_000_000).bytes));
          expect(await browser.evaluate('document.querySelector("input").files[0].size')).toBe(2_000_000);
          await save(name, freshBlob(bytes).bytes);
          expect(await browser.evaluate(application.tour('refusals', proxy.url))).toEqual(
            Array(3).fill('failed_precondition'),
          );
          expect((await application.get(`/files/${name}`)).status).toBe(404);
        },
      );
    });
  }
});
