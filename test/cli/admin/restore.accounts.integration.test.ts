// A disaster recovery into a running server.

import { join } from 'node:path';
import { expect, it } from 'vitest';
import { runCairn } from '../../support/processes/cairn-process.js';
import { directoryWithAccounts, startTestServer, testDirectory } from '../../support/servers/tiers.js';

async function startWithAccounts() {
  const { data, root } = await directoryWithAccounts();
  const server = await startTestServer({ data });
  const run = (...args: string[]) => runCairn([...args, '--token', root], { server: server.url });
  const lastBackup = () => server.metric('cairn_backup_completed_timestamp_seconds', root);
  return { server, root, run, lastBackup };
}

it('--with-accounts adds the missing accounts, and lets the server continue the repository', async () => {
  const repository = join(await testDirectory(), 'backup');
  const [lost, target] = [await startWithAccounts(), await startWithAccounts()];
  const grants = [{ namespace: 'web', operations: ['read', 'write'] as const }];
  await (await lost.server.client(lost.root).accounts()).addAccount({
    name: 'ann',
    roles: [],
    grants,
    password: 'her password',
  });
  for (let count = 0; count < 2; count++)
    expect(await lost.run('backup', repository, '--keep-last', '5')).toMatchObject({ code: 0 });
  expect(await lost.lastBackup()).toBeGreaterThan(Date.now() / 1000 - 3600);

  expect(await target.run('restore', repository)).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('--with-accounts'),
  });
  expect(await target.run('backup', repository)).toMatchObject({ code: 1 });
  expect(await target.lastBackup()).toBeFalsy();
  expect(await target.run('restore', repository, '--with-accounts', '--at', '1')).toMatchObject({
    code: 0,
    stdout: 'restored accounts, without their tokens: ann\n',
  });
  const asAnn = await runCairn(['status', '--user', 'ann'], {
    server: target.server.url,
    env: { CAIRN_PASSWORD: 'her password' },
  });
  expect(asAnn.stdout).toContain('ann: read, write in web');

  // The second backup may have data that the restored server lacks.
  expect((await target.run('backup', repository, '--keep-last', '1')).stderr).toContain('that backup 2 has');
  expect(await target.run('backup', repository, '--keep-last', '5', '--accept-rollback')).toMatchObject({ code: 0 });
  expect((await lost.run('backup', repository)).stderr).toContain('--take-back');
});
