// Backups to a real disk that fills up or is mounted read-only.

import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { makeSmallDisk, smallDisks } from '../../support/disk/small-disk.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../../support/processes/cairn-process.js';
import { describeWith } from '../../support/runner/shared.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { seededRandom } from '../../support/simulation/random.js';

const work = suiteDirectory('backup');
let server: CairnServerProcess;
beforeAll(async () => {
  server = await startCairnServer(['--data', join(work, 'data')]);
});
afterAll(() => server.stop());

const run = (...args: string[]) => runCairn(args, { server: server.url });
const printed = async (...args: string[]) => {
  const { code, stdout, stderr } = await run(...args);
  expect(code, stderr).toBe(exitCodes.ok);
  return stdout.trimEnd();
};

describeWith('a full repository', 'root and unshare', smallDisks, () => {
  it('prunes old backups to make space, if the policy allows', async () => {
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
      expect(said).toMatch(/^created a repository in .*\nthe repository is full: .*\n$/);
      expect((await printed('backup', small, '--list')).match(/^\d+/gm)).toEqual(['3', '2']);
    } finally {
      await disk.remove();
    }
  });

  it('frees the space of a backup that did not fit', async () => {
    const disk = await makeSmallDisk('32m');
    const [small, large] = [join(disk.directory, 'place'), join(work, 'large')];
    try {
      await printed('backup', small);
      writeFileSync(large, seededRandom(4).bytes(40 << 20));
      await printed('file', 'put', large);
      expect((await run('backup', small, '--keep-daily', '7')).code).toBe(exitCodes.failed);
      await printed('file', 'rm', 'large');
      await printed('gc');
      writeFileSync(large, seededRandom(5).bytes(10 << 20));
      const [digest] = (await printed('put', large)).split(' ');
      expect(await run('backup', small)).toMatchObject({ code: exitCodes.ok, stderr: '' });
      await printed('rm', digest!);
    } finally {
      await disk.remove();
    }
  });
});

describeWith('a read-only repository', 'root and unshare', smallDisks, () => {
  it.each(['closed', 'interrupted'])('can be listed, checked and restored after being %s', async (state) => {
    const disk = await makeSmallDisk('32m');
    const [place, film, restored] = [join(disk.directory, 'place'), join(work, 'film'), join(work, state)];
    try {
      writeFileSync(film, seededRandom(6).bytes(200_000));
      await printed('file', 'put', film);
      await printed('backup', place);
      if (state === 'interrupted') rmSync(join(place, 'table.clean'));
      disk.makeReadOnly();
      expect(await printed('backup', place, '--list')).toMatch(/^1\t/);
      expect(await printed('backup', place, '--contents')).toContain('file\tfilm');
      expect(await printed('backup', place, '--check')).toContain('all backups are intact');
      await printed('restore', place, '--data', restored);
      for (const data of [place, restored]) expect(await printed('fsck', '--data', data)).toContain('all is well');
    } finally {
      await disk.remove();
    }
  });

  it('can be restored although its metadata and its store file are damaged', async () => {
    const disk = await makeSmallDisk('32m');
    const place = join(disk.directory, 'place');
    try {
      await printed('backup', place);
      for (const name of ['CAIRN', 'meta/CURRENT']) writeFileSync(join(place, name), 'damage');
      disk.makeReadOnly();
      await printed('restore', place, '--data', join(work, 'despite-damage'));
      expect((await run('backup', place, '--check')).code).toBe(exitCodes.corrupt);
    } finally {
      await disk.remove();
    }
  });
});
