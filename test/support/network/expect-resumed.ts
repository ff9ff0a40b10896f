// Runs a command that uploads `d/f`, cuts its connection twice, and checks that it sends little again.

import { randomBytes } from 'node:crypto';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'vitest';
import { runCairn } from '../processes/cairn-process.js';
import { testDirectory } from '../servers/tiers.js';
import { cutUploads, mib, slackBytes } from './cut-uploads.js';

export async function expectResumed(url: string, line: string): Promise<void> {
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
