import { mkdir, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { startCairnServer } from '../../support/processes/cairn-process.js';
import { testDirectory } from '../../support/servers/tiers.js';

it('workers reach the main thread after the system has cleaned the temporary directory', async () => {
  const directory = await testDirectory();
  const TMPDIR = join(directory, 't');
  await mkdir(TMPDIR);
  const flags = ['--data', join(directory, 'd'), '--workers', '1'];
  const server = await startCairnServer(flags, { ownProcess: true, env: { TMPDIR } });
  onTestFinished(async () => void (await server.stop()));
  for (const name of await readdir(TMPDIR)) await rm(join(TMPDIR, name), { recursive: true });
  expect((await fetch(`${server.url}/metrics`)).status).toBe(200);
  expect(await server.stop()).toBe(0);
});
