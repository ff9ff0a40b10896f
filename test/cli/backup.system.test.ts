// Backups to a real disk that runs full.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { exitCodes } from '../../src/cli/command/exit-codes.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/cairn-process.js';
import { seededRandom } from '../support/random.js';
import { describeWith } from '../support/shared.js';
import { makeSmallDisk, smallDisks } from '../support/small-disk.js';

const work = mkdtempSync(join(tmpdir(), 'cairn-backup-'));
let server: CairnServerProcess;
beforeAll(async () => {
  server = await startCairnServer(['--data', join(work, 'data')]);
});
afterAll(async () => {
  await server.stop();
  rmSync(work, { recursive: true });
});

const run = (...args: string[]) => runCairn(args, { server: server.url });
const printed = async (...args: string[]) => {
  const { code, stdout, stderr } = await run(...args);
  expect(code, stderr).toBe(exitCodes.ok);
  return stdout.trimEnd();
};

describeWith('a place that is full', 'root and unshare', smallDisks, () => {
  it('gets a new backup for old ones, where the rule lets them go', async () => {
    const disk = await makeSmallDisk('64m');
    const random = seededRandom(3);
    const [small, large] = [join(disk.directory, 'place'), join(work, 'large')];
    try {
      let said = '';
      for (let day = 0; day < 3; day++) {
        writeFileSync(large, random.bytes(20 << 20));
        const [digest] = (await printed('put', large)).split(' ');
        const { code, stderr } = await run('backup', small, '--keep-last', '2');
        expect(code, stderr).toBe(exitCodes.ok);
        said += stderr;
        await printed('rm', digest!);
      }
      expect(said).toMatch(/^the place is full: .*\n$/);
      expect((await printed('backup', small, '--list')).match(/^\d+/gm)).toEqual(['3', '2']);
    } finally {
      await disk.remove();
    }
  });
});
