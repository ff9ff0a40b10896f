// test/e2e/erase.nightly.multi-server.test.ts does the same on a cluster, and with workers.

import { it, onTestFinished } from 'vitest';
import { s3UrlOf, startCairnServer } from '../support/processes/cairn-process.js';
import { testDirectory } from '../support/servers/tiers.js';
import { eraseFlags, expectAllKindsErased } from './erase-kinds.js';

it.each([
  { name: 'a store', flags: [] },
  { name: 'a cache', flags: ['--cache', '1GiB'] },
])('erases every kind of data from $name', async ({ flags }) => {
  const data = await testDirectory();
  const server = await startCairnServer(['--data', data, '--listen', '127.0.0.1:0', ...eraseFlags, ...flags]);
  onTestFinished(async () => void (await server.stop()));
  await expectAllKindsErased([server.url], data, await s3UrlOf(server));
});
