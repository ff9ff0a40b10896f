// A page stores large content over gRPC-Web, loses its connection halfway, is loaded again, and resumes.

import { createReadStream } from 'node:fs';
import { appendFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { type Digest, hashHex } from '../../src/base/digest.js';
import { mib } from '../../src/base/units.js';
import { createHasher } from '../../src/lib/blake3/hasher.js';
import { browserPath, startBrowser } from '../support/browser/open-page.js';
import { startCuttingProxy } from '../support/network/cutting-proxy.js';
import { describeWith } from '../support/runner/shared.js';
import { seededRandom } from '../support/simulation/random.js';
import { sendBodiesAsBlobs, startStockApplication } from './stock-clients.js';

const mebibytes = Number(process.env.CAIRN_PAGE_MIB ?? 48);

async function digestOf(pieces: AsyncIterable<Uint8Array>): Promise<Digest> {
  const hasher = createHasher();
  for await (const piece of pieces) hasher.update(piece);
  return hasher.digest();
}

describeWith('a page with only generated code', 'chromium', browserPath, (program) => {
  it(`stores ${mebibytes} MiB as a blob and as a file, and resumes both after a cut`, async () => {
    const application = await startStockApplication(undefined, 'unary-parts-page.js');
    onTestFinished(() => application.stop());
    const path = join(application.directory, 'large');
    const random = seededRandom(1);
    for (let written = 0; written < mebibytes; written++) await appendFile(path, random.bytes(mib));
    const digest = await digestOf(createReadStream(path));
    const browser = await startBrowser(program);
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    page.setDefaultTimeout(240_000);
    await page.addInitScript(sendBodiesAsBlobs);

    for (const [kind, url] of Object.entries({ blob: `/blobs/${hashHex(digest.hash)}`, file: '/files/large' })) {
      const proxy = await startCuttingProxy(application.serverUrl);
      onTestFinished(() => proxy.close());
      const store = async () => {
        await page.goto(application.pageUrl);
        await page.locator('input').setInputFiles(path);
        await page.evaluate(application.tour(kind, proxy.url, [...digest.hash]));
      };
      proxy.alter = () => {
        proxy.refuses = proxy.bytesToServer > digest.size / 2;
        if (proxy.refuses) proxy.cutAll();
      };
      await expect(store(), kind).rejects.toThrow();
      expect([proxy.refuses, (await application.get(url)).status], kind).toEqual([true, 404]);
      Object.assign(proxy, { refuses: false, alter() {} });
      await store();
      expect(proxy.bytesToServer, kind).toBeLessThan(1.01 * digest.size);
      expect(await digestOf((await application.get(url)).body!), kind).toEqual(digest);
    }
  });
});
