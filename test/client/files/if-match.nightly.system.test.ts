// The last release that ignores If-Match on a change, and the first that obeys it. Both ignore `version`.

import { join } from 'node:path';
import { expect, it } from 'vitest';
import { FileClient } from '../../../src/client/client.js';
import { startCairnServer } from '../../support/processes/cairn-process.js';
import { compileRelease, findRelease } from '../../support/releases/released-program.js';
import { describeWith } from '../../support/runner/shared.js';
import { withDirectory } from '../../support/stores/local-store.js';

describeWith('a released server', 'the whole git history', findRelease('0.1.0'), () => {
  it.each([
    ['0.1.0', 'unimplemented'],
    ['0.2.0', 'failed_precondition'],
  ] as const)('of %s ignores no restriction', (release, code) =>
    withDirectory(async (directory) => {
      const program = await compileRelease(release);
      const server = await startCairnServer(['--data', join(directory, 'data')], { program, ownProcess: true });
      const files = new FileClient({ addresses: [server.url] });
      try {
        for (const content of ['old', 'new']) await files.upload('a', content);
        const stale = { ifMatch: `blake3:${'0'.repeat(64)}` };
        await expect(files.upload('a', 'stale', stale)).rejects.toMatchObject({ code });
        await expect(files.restore('a', 1, stale)).rejects.toMatchObject({ code });
        await expect(files.delete('a', stale)).rejects.toMatchObject({ code });
        await expect(files.delete('a', { version: 1 })).rejects.toMatchObject({ code: 'invalid_argument' });
        expect((await files.versions('a')).total).toBe(2);
      } finally {
        files.close();
        await server.stop();
      }
    }),
  );
});
