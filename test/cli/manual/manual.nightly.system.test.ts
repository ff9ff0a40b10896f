import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { findProgram } from '../../support/runner/find-program.js';
import { describeWith } from '../../support/runner/shared.js';

describeWith('the manual page in man', 'man', findProgram('man'), (man) => {
  it('contains the text of --help, and renders without warnings', async () => {
    const { code, stdout: page } = await runCairn(['manual']);
    expect(code).toBe(exitCodes.ok);
    const work = mkdtempSync(join(tmpdir(), 'cairn-manual-'));
    const path = join(work, 'cairn.1');
    writeFileSync(path, page);
    const env = { ...process.env, MANWIDTH: '1000', LC_ALL: 'C.UTF-8' };
    const { stdout, stderr } = await promisify(execFile)(man, ['--warnings', '-l', path], { env, maxBuffer: 1 << 24 });
    rmSync(work, { recursive: true });
    expect(stderr).toBe('');
    for (const command of [[], ['user', 'add'], ['diff'], ['serve']]) {
      const { stdout: help } = await runCairn([...command, '--help']);
      for (const option of help.match(/--[a-z][a-z-]+/g)!) expect(stdout).toContain(option);
    }
    for (const words of ['cairn user add [options] <name>', 'Prints "A path"', 'cairn diff site@1 site', 'Exit codes:'])
      expect(stdout).toContain(words);
  });
});
