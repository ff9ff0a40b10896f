import { expect, it, vi } from 'vitest';
import { CairnError } from '../../../src/base/errors.js';
import { listDeleted } from '../../../src/client/files/deleted-file-calls.js';
import type { FileCalls } from '../../../src/client/files/http-call.js';

it('does not take a 404 for the end of the list', async () => {
  const data = vi
    .fn()
    .mockResolvedValueOnce({ files: [{ file_name: 'a' }], next_page_token: 'next' })
    .mockRejectedValueOnce(new CairnError('not_found', 'not found'));
  const files = listDeleted({ data } as unknown as FileCalls, {});
  await expect(Array.fromAsync(files)).rejects.toMatchObject({ code: 'not_found' });
});
