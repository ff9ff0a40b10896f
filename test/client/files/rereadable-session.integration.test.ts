import { expect, it, onTestFinished } from 'vitest';
import { startTeams } from '../../support/access/teams.js';
import { testDirectory } from '../../support/servers/tiers.js';

it('completes the session of a caller that may read only other names', async () => {
  const teams = await startTeams(await testDirectory());
  onTestFinished(() => teams.close());
  const { client } = await teams.scoped({ inbox: ['write'], docs: ['read'] });
  const uploaded = await (await client.files()).upload('inbox/large', Buffer.alloc(3 << 20, 'content'));
  expect(uploaded.file_size).toBe(3 << 20);
});
