import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { runCairn } from '../../support/cairn-process.js';
import { fillStore } from '../../support/full-store.js';

it('says what is wrong line by line, and ends with 1 until it is mended', async () => {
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
    const mended = await runCairn(['fsck', '--data', data, '--repair']);
    expect(mended.code).toBe(exitCodes.ok);
    expect(mended.stdout).toMatch(
      /^table\.clean: the saved table is damaged; it is made anew\n.*1 thing is wrong, of which 1 was mended\n$/,
    );
    expect((await runCairn(['fsck', '--data', data])).code).toBe(exitCodes.ok);
  } finally {
    await rm(root, { recursive: true });
  }
});
