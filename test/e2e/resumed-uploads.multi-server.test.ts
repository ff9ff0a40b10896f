// What the commands send when their connection is cut, counted by a proxy.

import { randomBytes } from 'node:crypto';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client/client.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { runCairn, startCairnServer } from '../support/cairn-process.js';
import { cutUploads, mib, slackBytes, stepBytes } from '../support/cut-uploads.js';
import { RaftProcesses } from '../support/raft-processes.js';
import { testDirectory } from '../support/tiers.js';

async function expectResumed(url: string, line: string): Promise<void> {
  const cwd = await testDirectory();
  const content = randomBytes(8 * mib);
  await mkdir(join(cwd, 'd'));
  await writeFile(join(cwd, 'd/f'), content);
  const { proxy, cut } = await cutUploads(url, content, { asPart: line.includes('--name') });
  const options = { server: proxy.url, cwd, env: { XDG_CACHE_HOME: join(cwd, 'cache') } };
  const running = runCairn([...line.split(' '), '--compression', 'never'], options);
  await Promise.all([running.then(({ code, stderr }) => expect(code, stderr).toBe(0)), cut(2)]);
  expect(proxy.bytesToServer).toBeLessThan(content.length + 3 * slackBytes);
}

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

it('resumes on a cluster', async () => {
  const group = await RaftProcesses.start(await testDirectory(), 3);
  onTestFinished(() => group.stop());
  await expectResumed(group.urls[0]!, 'put d/f');
});
