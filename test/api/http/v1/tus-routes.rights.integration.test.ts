// Lookups of tus uploads by callers with partial rights.

import { expect, it, onTestFinished } from 'vitest';
import { startTeams } from '../../../support/access/teams.js';
import { testDirectory } from '../../../support/servers/tiers.js';

it('completes a fully received upload only for a caller that may write it', async () => {
  const teams = await startTeams(await testDirectory());
  onTestFinished(() => teams.close());
  const { text } = await teams.root.http('POST /api/v1/uploads', { file_name: 'web/a', file_size: 5 });
  const { upload_id } = JSON.parse(text).data;
  await teams.root.http(`PUT /api/v1/uploads/${upload_id}?offset=0`, 'bytes');
  const lookUpWith = async (operation: string) =>
    (await (await teams.scoped({ web: [operation] })).http(`HEAD /api/v1/tus/${upload_id}`)).headers['upload-offset'];

  expect(await lookUpWith('read')).toBe('5');
  expect(await teams.root.get('/files/web/a')).toBe(404);
  expect(await lookUpWith('write')).toBe('5');
  expect(await teams.root.get('/files/web/a')).toBe('bytes');
});
