// Runs each completion script in its shell.

import { execFile, spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, expect, it } from 'vitest';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { findProgram } from '../../support/runner/find-program.js';
import { describeWith } from '../../support/runner/shared.js';

const work = mkdtempSync(join(tmpdir(), 'cairn-completion-'));
writeFileSync(join(work, 'some-file'), '');
afterAll(() => rmSync(work, { recursive: true }));

async function scriptFor(shell: string): Promise<string> {
  const { code, stdout, stderr } = await runCairn(['completion', shell]);
  expect({ code, stderr }).toEqual({ code: exitCodes.ok, stderr: '' });
  const path = join(work, `cairn.${shell}`);
  writeFileSync(path, stdout);
  return path;
}

const cases: { line: string; has: string[]; lacks?: string[] }[] = [
  { line: 'cairn ', has: ['put', 'checkout', 'completion', 'user'], lacks: ['add', 'some-file'] },
  { line: 'cairn che', has: ['checkout'], lacks: ['put'] },
  { line: 'cairn user ', has: ['add', 'passwd'], lacks: ['put'] },
  { line: 'cairn --json user ', has: ['add', 'passwd'], lacks: ['put'] },
  { line: 'cairn --server http://a user add --role ', has: ['reader', 'writer', 'admin', 'node'], lacks: ['add'] },
  { line: 'cairn user role ann ', has: ['reader', 'admin'], lacks: ['role'] },
  { line: 'cairn get --', has: ['--range', '--output', '--server'], lacks: ['--force'] },
  { line: 'cairn completion ', has: ['bash', 'zsh', 'fish'] },
];

function check(offered: string[], { line, has, lacks = [] }: (typeof cases)[number]): void {
  for (const word of has) expect(offered, line).toContain(word);
  for (const word of lacks) expect(offered, line).not.toContain(word);
}

it('rejects an unknown shell', async () => {
  expect((await runCairn(['completion', 'csh'])).code).toBe(exitCodes.usage);
});

describeWith('completion in bash', 'bash', findProgram('bash'), (bash) => {
  it('offers what --help names', async () => {
    const script = await scriptFor('bash');
    const words = 'source "$1"; shift; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _cairn; declare -p COMPREPLY';
    for (const each of cases) {
      const args = ['--norc', '--noprofile', '-uc', words, 'bash', script, ...each.line.split(' ')];
      const { stdout, stderr } = await promisify(execFile)(bash, args, { cwd: work });
      expect(stderr).toBe('');
      const offered = [...stdout.matchAll(/"([^"]*)"/g)].map(([, word]) => word!);
      check(offered, each);
    }
    const { stdout } = await promisify(execFile)(bash, ['-c', 'source "$1"; complete -p cairn', 'bash', script]);
    // Without a completion, bash falls back to file names.
    expect(stdout).toContain('-o default');
  });
});

describeWith('completion in fish', 'fish', findProgram('fish'), (fish) => {
  it('offers what --help names, and files', async () => {
    const script = await scriptFor('fish');
    const files = { line: 'cairn put some', has: ['some-file'] };
    for (const each of [...cases, files]) {
      const args = ['--no-config', '-c', 'source $argv[1]; complete -C $argv[2]', script, each.line];
      const { stdout, stderr } = await promisify(execFile)(fish, args, {
        cwd: work,
        env: { ...process.env, HOME: work },
      });
      expect(stderr).toBe('');
      check(
        stdout.split('\n').map((line) => line.split('\t')[0]!),
        each,
      );
    }
  });
});

describeWith('completion in zsh', 'zsh', findProgram('zsh'), (zsh) => {
  it('completes what is typed on a terminal', async () => {
    const script = await scriptFor('zsh');
    const typed = [
      ['cairn chec\t a', 'checkout a'],
      ['cairn --json user pas\t', '--json user passwd'],
      ['cairn user add --role wri\t', 'user add --role writer'],
      ['cairn get --ran\t', 'get --range'],
      ['cairn completion fi\t', 'completion fish'],
      ['cairn put some\t', 'put some-file'],
    ] as const;
    const setup = join(work, 'setup.zsh');
    const echo = 'cairn() { print -r -- "<$*>" }';
    writeFileSync(setup, `PS1=; source ${script}; ${echo}\n`);
    // zpty drives an interactive shell; a stub function prints the completed line.
    const session = `
      zmodload zsh/zpty
      zpty inner ${zsh} -f -i
      zpty -w inner 'source ${setup}'
      for line in "$@"; do
        zpty -w inner "$line"
        zpty -r inner reply "*<*>*"
        print -r -- "$reply"
      done
      zpty -d inner`;
    const child = spawn(zsh, ['-f', '-c', session, 'zsh', ...typed.map(([line]) => line)], {
      cwd: work,
      env: { ...process.env, HOME: work },
    });
    let printed = '';
    child.stdout.on('data', (bytes) => {
      printed += String(bytes);
    });
    await new Promise((resolve) => child.on('close', resolve));
    for (const [, want] of typed) expect(printed.replaceAll(' >', '>')).toContain(`<${want}>`);
  });
});
