// Today's commands against a server from before delta transfers.

import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { formatHash } from '../../src/base/digest.js';
import { hashBytes } from '../../src/lib/blake3/hasher.js';
import { spliced } from '../support/content/edits.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { compileRelease, findRelease } from '../support/releases/released-program.js';
import { describeWith } from '../support/runner/shared.js';
import { seededRandom } from '../support/simulation/random.js';
import { withDirectory } from '../support/stores/local-store.js';

describeWith('a server of release 0.2.0', 'the whole git history', findRelease('0.2.0'), (release) => {
  it('gets whole files, without an error', () =>
    withDirectory(async (cwd) => {
      await mkdir(join(cwd, 'd'));
      const program = await compileRelease(release);
      const server = await startCairnServer(['--data', join(cwd, 'data')], { program, ownProcess: true });
      const options = { server: server.url, cwd, env: { XDG_CACHE_HOME: join(cwd, 'cache') } };
      try {
        const first = Buffer.from(seededRandom(1).bytes(2_000_000));
        for (const content of [first, spliced(first, 1_000_000, 'edited')]) {
          await writeFile(join(cwd, 'd/f'), content);
          const named = ['sync', 'd', '--name', 'a'];
          expect((await runCairn(named, options)).stderr).toContain('older than 0.12.0');
          expect(await runCairn(named, { ...options, program, ownProcess: true })).toMatchObject({ code: 0 });
          const uploads = ['sync d', 'put d/f', 'file put d/f'];
          const downloads = ['checkout a copy', `get ${formatHash(hashBytes(content))} -o blob`, 'file get f -o file'];
          for (const line of [...uploads, ...downloads]) {
            const { code, stderr } = await runCairn(line.split(' '), options);
            expect(code, stderr).toBe(0);
            expect(stderr).not.toMatch(/saved|warning/);
          }
          for (const copy of ['copy/f', 'blob', 'file']) expect(await readFile(join(cwd, copy))).toEqual(content);
        }
      } finally {
        await server.stop();
      }
    }));
});
