// `cairn status` names what failed logins have locked.

import { expect, it } from 'vitest';
import { failedLoginsByNameCountMax } from '../../../src/api/auth/failed-logins.js';
import { basic } from '../../support/access/accounts.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { directoryWithAccounts, startTestServer } from '../../support/servers/tiers.js';

it('names a locked account, and the address that causes it', async () => {
  const { data, root } = await directoryWithAccounts();
  const server = await startTestServer({ data });
  const guess = (password: string) => server.status('/metrics', { headers: { authorization: basic('ci', password) } });
  const status = async () => (await runCairn(['status', '--token', root], { server: server.url })).stdout;
  for (let i = 0; i <= failedLoginsByNameCountMax; i++) expect(await guess('old password')).toBe(401);
  expect(await status()).not.toContain('locked');
  // The bucket refills meanwhile, so the number of guesses varies.
  for (let i = 0; (await guess(`guess ${i}`)) !== 429; i++);
  expect(await status()).toMatch(/degraded .*locked the account "ci".* 127\.0\.0\.1/);
});
