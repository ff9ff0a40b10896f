// What the commands send when their connection is cut, counted by a proxy.

import { randomBytes } from 'node:crypto';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client/client.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { mib, stepBytes } from '../support/network/cut-uploads.js';
import { expectResumed } from '../support/network/expect-resumed.js';
import { startCairnServer } from '../support/processes/cairn-process.js';
import { testDirectory } from '../support/servers/tiers.js';

async function abandonUpload(url: string): Promise<void> {
  const content = randomBytes(4 * mib);
  const client = connect(url);
  const upload = client.put(content.subarray(0, stepBytes), { expect: digestBlob(content) });
  await expect(upload.finally(() => client.close())).rejects.toMatchObject({ code: 'digest_mismatch' });
}

it('resumes on a server with workers', async () => {
  const server = await startCairnServer(['--data', await testDirectory(), '--workers', '2'], { ownProcess: true });
  onTestFinished(async () => void (await server.stop()));
  for (const line of ['put d/f', 'sync d --name a']) await expectResumed(server.url, line);
  await abandonUpload(server.url);
  expect(await server.stop()).toBe(0);
});
