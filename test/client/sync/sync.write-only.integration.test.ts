// Syncs by a caller that may not ask what the server has.

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { startTeams } from '../../support/access/teams.js';
import { testDirectory } from '../../support/servers/tiers.js';

it('stores a directory without a name, and again after it has remembered the tree', async () => {
  const [local, teams] = [await testDirectory(), await startTeams(await testDirectory())];
  vi.stubEnv('XDG_CACHE_HOME', await testDirectory());
  onTestFinished(async () => {
    vi.unstubAllEnvs();
    await teams.close();
  });
  await writeFile(join(local, 'a'), 'content');
  const { client } = await teams.scoped({ inbox: ['write'] });

  const { tree } = await client.sync(local);
  expect(await teams.root.client.checkTree(tree)).toMatchObject({ complete: true });
  expect(await client.sync(local, { name: 'inbox/site' })).toMatchObject({ tree, version: 1 });
});
