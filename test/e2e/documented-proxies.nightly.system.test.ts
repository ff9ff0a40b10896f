// Every kind of client through the manual's nginx and Caddy, with accounts, workers and TLS.

import { writeFile } from 'node:fs/promises';
import { connect } from 'node:http2';
import { join } from 'node:path';
import { create, toBinary } from '@bufbuild/protobuf';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { envelopeOf } from '../../src/base/network/envelope.js';
import { UploadRequestSchema } from '../../src/gen/zako/v1/transport/transport_pb.js';
import { type StockApplication, startStockApplication, tourResults } from '../clients/stock-clients.js';
import { installed, run } from '../clients/toolchains.js';
import { freshBlob, uploadMessages } from '../conformance/wire-blobs.js';
import { password } from '../support/access/accounts.js';
import { browserPath, openPage, startBrowser } from '../support/browser/open-page.js';
import { useAuthority } from '../support/network/certificates.js';
import { documentedProxies } from '../support/network/documented-proxies.js';
import { type Proxy as RunningProxy, startNginx } from '../support/network/nginx.js';
import { openCall } from '../support/protocols/web-socket-call.js';
import { describeWith } from '../support/runner/shared.js';

const uploadPath = '/zako.v1.transport.Transport/Upload';

describeWith('behind', 'chromium', browserPath, (path) => {
  const authority = useAuthority();
  let application: StockApplication;
  let browser: Browser;
  beforeAll(async () => {
    application = await startStockApplication();
    browser = await startBrowser(path);
  });
  afterAll(async () => {
    await browser?.close();
    await application?.stop();
  });

  async function visit(url: string) {
    const { page } = await openPage(browser, url, { ignoreHTTPSErrors: true });
    onTestFinished(() => page.context().close());
    return page;
  }

  for (const [name, start] of Object.entries(documentedProxies)) {
    describeWith(name, name, installed(name), () => {
      let proxy: RunningProxy;
      beforeAll(async () => {
        proxy = await start(application.serverUrl, authority.server);
      });
      afterAll(() => proxy?.stop());

      it('a browser logs in and uploads a file', async () => {
        const page = await visit(`${proxy.url}/#/files`);
        await page.locator('[name=name]').fill('root');
        await page.locator('[name=password]').fill(password);
        await page.getByRole('button', { name: 'Log in' }).click();
        const buffer = Buffer.from(freshBlob(3_000_000).bytes);
        await page
          .locator('[type=file]:not([webkitdirectory])')
          .first()
          .setInputFiles({ name, mimeType: 'application/octet-stream', buffer });
        await page.getByRole('link', { name }).first().waitFor();
        expect(buffer.equals(Buffer.from(await (await application.get(`/files/${name}`)).arrayBuffer()))).toBe(true);
      });

      it("README's example stores every blob", async () => {
        const { directory: cwd, token } = application;
        const files = Array.from({ length: 20 }, (_, index) => `${name}-${index}`);
        for (const file of files) await writeFile(join(cwd, file), file);
        const env = { CAIRN_SERVER: proxy.url, CAIRN_TOKEN: token, NODE_EXTRA_CA_CERTS: authority.ca };
        for (const missing of [20, 0]) {
          const { stdout } = await run(process.execPath, ['sync.js', ...files], [0], { cwd, env });
          expect(stdout).toBe(`${missing} of 20 blobs missing\n${name}-0 starts with: ${name}-0\n`);
        }
      });

      it.each([
        ['WebSocket', 'coreCalls', true],
        ['WebSocket in JSON', 'coreCalls', false],
        ['gRPC-Web', 'unaryCalls', 'grpc-web'],
      ] as const)('connect-web calls over %s', async (_, calls, option) => {
        const page = await visit(application.pageUrl);
        expect(await page.evaluate(application.tour(calls, proxy.url, option))).toEqual(tourResults[calls]);
      });

      it("a page at the proxy's address opens a WebSocket, and a foreign page cannot", async () => {
        const openFrom = (origin: string) => openCall(proxy.url + uploadPath, { origin, ca: authority.trusted });
        (await openFrom(proxy.url)).webSocket.terminate();
        await expect(openFrom('https://other.example')).rejects.toThrow('403');
      });

      // A client that reconnects by itself would hide the end of a connection.
      it('one connection carries 3,000 gRPC uploads', async () => {
        const session = connect(proxy.url, { ca: authority.trusted });
        onTestFinished(() => session.destroy());
        const authorization = `Bearer ${application.token}`;
        const headers = {
          ':method': 'POST',
          ':path': uploadPath,
          'content-type': 'application/grpc',
          te: 'trailers',
          authorization,
        };
        let storedCount = 0;
        async function uploadHundred() {
          for (let count = 0; count < 100; count++) {
            const call = session.request(headers).on('trailers', (trailers) => {
              if (trailers['grpc-status'] === '0') storedCount++;
            });
            for await (const message of uploadMessages(freshBlob(100)))
              call.write(envelopeOf(toBinary(UploadRequestSchema, create(UploadRequestSchema, message))));
            await call.end().toArray();
          }
        }
        await Promise.all(Array.from({ length: 30 }, uploadHundred));
        expect(storedCount).toBe(3000);
      });
    });
  }

  describeWith('a proxy that replaces Host', 'nginx', installed('nginx'), (program) => {
    it.each([
      ['everywhere', '$proxy_host', 'This page has not started'],
      ['in calls', '$http_host', 'The server refuses pages at this address'],
    ])('%s, the web UI names the cause', async (_, host, text) => {
      const pass = `proxy_pass ${application.serverUrl};`;
      const proxy = await startNginx(
        program,
        `location / { ${pass} } location /ui/ { ${pass} proxy_set_header Host ${host}; }`,
      );
      onTestFinished(proxy.stop);
      await (await visit(proxy.url)).getByText(text).waitFor();
    });
  });
});
