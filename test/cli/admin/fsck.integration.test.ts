import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { fillStore } from '../../support/disk/full-store.js';
import { runCairn } from '../../support/processes/cairn-process.js';

it('prints each problem, and exits with 1 until it is repaired', async () => {
  const root = await mkdtemp(join(tmpdir(), 'cairn-fsck-command-'));
  const data = join(root, 'data');
  try {
    expect(await runCairn(['fsck', '--data', data])).toMatchObject({ code: exitCodes.failed, stdout: '' });
    await fillStore(data);
    const whole = await runCairn(['fsck', '--data', data]);
    expect(whole).toMatchObject({ code: exitCodes.ok, stderr: '' });
    expect(whole.stdout).toMatch(/^\d+ blobs, \d+\.\d KiB: all is well\n$/);
    const table = await readFile(join(data, 'table.clean'));
    table[500]! ^= 1;
    await writeFile(join(data, 'table.clean'), table);
    const json = await runCairn(['fsck', '--data', data, '--json']);
    expect(json.code).toBe(exitCodes.unwell);
    expect(
      json.stdout
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line)),
    ).toEqual([expect.objectContaining({ where: 'table.clean' }), expect.objectContaining({ wrong: 1, mended: 0 })]);
    const repaired = await runCairn(['fsck', '--data', data, '--repair']);
    expect(repaired.code).toBe(exitCodes.ok);
    expect(repaired.stdout).toMatch(
      /^table\.clean: the saved table is damaged; rebuilt\n.*1 problem found, of which 1 was repaired\n$/,
    );
    expect((await runCairn(['fsck', '--data', data])).code).toBe(exitCodes.ok);
  } finally {
    await rm(root, { recursive: true });
  }
});
