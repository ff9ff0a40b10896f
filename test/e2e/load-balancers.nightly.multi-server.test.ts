// A page with only generated code uploads over gRPC-Web, through the manual's proxies, to three nodes with accounts and
// workers. Meanwhile the node that has its blob restarts or freezes.

import { createHash, randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Code } from '@connectrpc/connect';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { hashHex } from '../../src/base/digest.js';
import { connectionLimits } from '../../src/base/limits/connection.js';
import { mib } from '../../src/base/units.js';
import { encodeDigest } from '../../src/client/transport/wire.js';
import { BlobService } from '../../src/gen/cairn/v1/blob_service_pb.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { type StockApplication, sendBodiesAsBlobs, startStockApplication } from '../clients/stock-clients.js';
import { installed } from '../clients/toolchains.js';
import { password } from '../support/access/accounts.js';
import { TeamCaller } from '../support/access/teams.js';
import { browserPath, startBrowser } from '../support/browser/open-page.js';
import { RaftProcesses } from '../support/cluster/raft-processes.js';
import { useAuthority } from '../support/network/certificates.js';
import { documentedFlags, documentedProxies } from '../support/network/documented-proxies.js';
import { expectRelayed } from '../support/network/expect-relayed.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';

const victim = 'master-2';
/** The deadline that the manual advises. */
const timeoutMs = 90_000;

describeWith('three nodes', 'chromium', browserPath, (program) => {
  const authority = useAuthority();
  let application: StockApplication;
  let browser: Browser;
  let group: RaftProcesses;
  let token: string;
  const newToken = async () => {
    const asRoot = { server: group.urls[0], env: { CAIRN_PASSWORD: password } };
    return (await runCairn(['token', 'create', '--user', 'root'], asRoot)).stdout.trim();
  };
  const get = (url: string) => fetch(url, { headers: { authorization: `Bearer ${token}` } });
  function blobsAt(name: string, presented = token) {
    const caller = new TeamCaller(group.urlOf(name)!, presented);
    onTestFinished(() => caller.close());
    return caller.rpc(BlobService);
  }

  beforeAll(async () => {
    application = await startStockApplication(undefined, 'unary-parts-page.js');
    const flags = [...documentedFlags(), '--workers', '3', '--gateway', 'bazel', '--cors-origin', application.pageUrl];
    group = await RaftProcesses.start(application.directory, 3, { flags });
    await runCairn(['user', 'add', 'root', '--role', 'admin'], { server: group.urls[0], input: `${password}\n` });
    token = await newToken();
    browser = await startBrowser(program);
  });
  beforeEach(() =>
    vi.waitFor(
      async () => {
        for (const url of group.urls) {
          const nodes = Array(3).fill({ status: 'online' });
          expect(await (await get(`${url}/api/v1/nodes`)).json()).toMatchObject({ data: { nodes } });
        }
      },
      { interval: 1000, timeout: 300_000 },
    ),
  );
  afterAll(async () => {
    await browser?.close();
    await group?.stop();
    await application?.stop();
  });

  it('continue the uploads of each other, beside more open ones than a connection has streams', async () => {
    const blobs = blobsAt(victim);
    const parts = Array.from({ length: connectionLimits.streamsPerSessionCountMax + 1 }, () => {
      const bytes = randomBytes(100_000);
      return { bytes, digest: encodeDigest(digestBlob(bytes)) };
    });
    for (const { digest, bytes } of parts) await blobs.uploadPart({ digest, data: bytes.subarray(0, 10) });
    const rest = { digest: parts.at(-1)!.digest, offset: 10n, data: parts.at(-1)!.bytes.subarray(10) };
    await expect(blobsAt('master-1', await newToken()).uploadPart(rest)).rejects.toMatchObject({
      code: Code.OutOfRange,
    });
    expect((await blobsAt('master-1').uploadPart(rest)).copies).toBeGreaterThan(1);
    await expectRelayed(group.urls, ['UploadPart', 'Upload', 'PUT', 'ByteStream'], token);
  });

  const faults = [
    { fault: 'restarts', mebibytes: 256, inject: () => group.kill(victim, 'SIGTERM').then(() => group.start(victim)) },
    { fault: 'is frozen', mebibytes: 32, inject: async () => group.signal(victim, 'SIGSTOP') },
  ];

  for (const [name, start] of Object.entries(documentedProxies)) {
    describeWith(`behind ${name}`, name, installed(name), () => {
      it.each(faults)(
        'store $mebibytes MiB as a blob and as a file while one $fault',
        async ({ mebibytes, inject }) => {
          const proxy = await start(group.urls, authority.server);
          onTestFinished(() => proxy.stop());
          onTestFinished(() => group.signal(victim, 'SIGCONT'));
          const content = randomBytes(mebibytes * mib);
          const [digest, path] = [digestBlob(content), join(application.directory, 'large')];
          await writeFile(path, content);
          const page = await browser.newPage({ ignoreHTTPSErrors: true });
          onTestFinished(() => page.close());
          await page.addInitScript(sendBodiesAsBlobs);
          await page.goto(application.pageUrl);
          await page.locator('input').setInputFiles(path);
          await blobsAt(victim).uploadPart({ digest: encodeDigest(digest), data: content.subarray(0, 1) });

          let partsCount = 0;
          const isUnderway = (response: { url(): string }) =>
            response.url().endsWith('/UploadPart') && ++partsCount > mebibytes / 16;
          const injected = page.waitForResponse(isUnderway, { timeout: 0 }).then(inject);
          const failures: string[] = [];
          const store = (kind: string) => {
            const call = `tour.${kind}(...${JSON.stringify([{ baseUrl: proxy.url, token, timeoutMs }, [...digest.hash]])})`;
            const attempt = () =>
              page.evaluate(call).catch((error: Error) => {
                failures.push(`${kind}: ${error.message.split('\n')[0]}`);
                throw new Error(failures.join('\n'));
              });
            return vi.waitFor(attempt, { interval: 3000, timeout: 800_000 });
          };
          await Promise.all([injected, store('blob'), store('file')]);
          expect(failures.length, failures.join('\n')).toBeLessThan(20);

          for (const stored of [`/blobs/${hashHex(digest.hash)}`, '/files/large']) {
            const hash = createHash('sha1');
            for await (const piece of (await get(group.urlOf('master-1') + stored)).body!) hash.update(piece);
            expect(hash.digest(), stored).toEqual(createHash('sha1').update(content).digest());
          }
        },
      );
    });
  }
});
