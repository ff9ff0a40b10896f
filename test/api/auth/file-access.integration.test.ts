import { expect, it } from 'vitest';
import { authorizeFile } from '../../../src/api/auth/file-access.js';
import { anonymousPrincipal, type Principal } from '../../../src/api/auth/principal.js';
import { withFiles } from '../../support/servers/file-service.js';

const ann: Principal = { ...anonymousPrincipal, name: 'ann', grants: [{ namespace: 'ann', operations: ['delete'] }] };

it('refuses a change if the file has left the namespace since the check', () =>
  withFiles(async ({ files }) => {
    const { fileId } = await files.upload('ann/a', Buffer.from('a'));
    const when = await authorizeFile(files, ann, 'delete', fileId);
    await files.mover.rename(fileId, 'other/a');
    const hidden = { code: 'not_found' };
    await expect(files.prune(fileId, { last: 1 }, { when })).rejects.toMatchObject(hidden);
    await expect(files.mover.rename(fileId, 'ann/b', when)).rejects.toMatchObject(hidden);
    await expect(files.delete(fileId, { when })).rejects.toMatchObject(hidden);
  }));
