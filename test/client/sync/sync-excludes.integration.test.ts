// Compares exclude patterns with the behavior of git.

import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { readExcludes } from '../../../src/cli/sync/exclude-options.js';
import type { Excludes } from '../../../src/client/sync/sync-excludes.js';

const patterns = [
  '# a comment',
  '*.log',
  '!important.log',
  '/top',
  'build/',
  'doc/*.txt',
  '**/deep/*.tmp',
  'a/**/b',
  'sp\\ ace',
  '\\#hash',
  '\\!bang',
  'q?.c',
  '[ab]x',
  'trailing   ',
  'UPPER',
  '..odd',
];
const paths = [
  'x.log',
  'd/x.log',
  'important.log',
  'd/important.log',
  'top',
  'd/top',
  'build/',
  'd/build/',
  'build',
  'doc/a.txt',
  'doc/s/a.txt',
  'x/y/deep/f.tmp',
  'deep/f.tmp',
  'a/b',
  'a/x/b',
  'a/x/y/b',
  'sp ace',
  '#hash',
  '!bang',
  'q1.c',
  'q12.c',
  'ax',
  'cx',
  'trailing',
  'upper',
  'UPPER',
  '..odd',
  '...',
  '# a comment',
];

let directory: string;

beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'cairn-excludes-'));
});

afterAll(() => rmSync(directory, { recursive: true, force: true }));

const excluded = (excludes: Excludes | undefined) =>
  paths.filter((path) => excludes!.isExcluded(path.replace(/\/$/, ''), path.endsWith('/')));

describe('readExcludes', () => {
  it('excludes what git would ignore', async () => {
    execFileSync('git', ['init', '-q', directory]);
    writeFileSync(join(directory, '.gitignore'), `${patterns.join('\n')}\n`);
    const check = ['-C', directory, '-c', 'core.ignoreCase=false', 'check-ignore', '--no-index', '-z', '--stdin'];
    const ignored = execFileSync('git', check, { input: paths.join('\0') }).toString();
    const want = ignored.split('\0').slice(0, -1);
    expect(want.length).toBeGreaterThan(15);
    expect(excluded(await readExcludes({ exclude: patterns }))).toEqual(want);
    expect(excluded(await readExcludes({ excludeFrom: [join(directory, '.gitignore')] }))).toEqual(want);
  });

  it('lets later patterns win, those of the command line over those of files', async () => {
    writeFileSync(join(directory, 'list'), '*.log\r\n');
    const excludes = await readExcludes({ exclude: ['!x.log'], excludeFrom: [join(directory, 'list')] });
    expect(excluded(excludes)).toEqual(['important.log', 'd/important.log']);
    expect(await readExcludes({})).toBeUndefined();
    const absent = readExcludes({ excludeFrom: [join(directory, 'absent')] });
    await expect(absent).rejects.toMatchObject({ code: 'failed_precondition' });
  });

  it('treats ./ as the root', async () => {
    const excludes = await readExcludes({ exclude: ['./top', './/build/', 'd', '!./d', './absent'] });
    expect(excluded(excludes)).toEqual(['top', 'build/']);
    expect(excludes!.unmatched).toEqual(['./absent']);
  });

  it('tracks unmatched patterns', async () => {
    const given = ['# a comment', '', '*.log', 'x.log', '!important.log', '!absent', 'site/top', 'Top', 'q?.c ', '!'];
    const excludes = await readExcludes({ exclude: given });
    expect(excluded(excludes)).toEqual(['x.log', 'd/x.log', 'q1.c']);
    expect(excludes!.unmatched).toEqual(['!absent', 'site/top', 'Top', '!']);
  });
});
