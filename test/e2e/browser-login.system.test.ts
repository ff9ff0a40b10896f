// A browser without a token logs in with the user name and password in the URL, as a bookmark would.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { browserProgram, documentAt } from '../support/browser/browser.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';

describeWith('Chromium', 'chromium', browserProgram, (program) => {
  it('logs in after an authentication challenge', async () => {
    const data = await mkdtemp(join(tmpdir(), 'cairn-login-'));
    await runCairn(['user', 'add', 'bob', '--role', 'admin', '--data', data], { input: 'correct horse\n' });
    const server = await startCairnServer(['--data', data]);
    try {
      const list = new URL('/api/v1/files', server.url);
      expect(await documentAt(program, list.href)).not.toContain('"files"');
      Object.assign(list, { username: 'bob', password: 'correct horse' });
      expect(await documentAt(program, list.href)).toContain('"files"');
    } finally {
      await server.stop();
      await rm(data, { recursive: true });
    }
  });
});
