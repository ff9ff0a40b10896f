import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { silentUrl } from '../../support/network/silent-address.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../../support/processes/cairn-process.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';

const cwd = suiteDirectory('wrong-command');
let server: CairnServerProcess;

const run = (...args: string[]) => runCairn(args, { server: server.url, cwd, env: { XDG_CACHE_HOME: cwd } });

/** A prefix of the digest of "hello". */
const blob = 'ea8f163d';

beforeAll(async () => {
  server = await startCairnServer(['--data', join(cwd, 'data')]);
  await mkdir(join(cwd, 'site'));
  await writeFile(join(cwd, 'site/index.html'), 'index');
  await writeFile(join(cwd, 'a.txt'), 'hello');
  await run('put', 'a.txt');
  await run('file', 'put', 'a.txt');
  await run('file', 'put', 'a.txt', '--name', 'two words');
  await run('sync', 'site', '--name', 'site');
});

afterAll(() => server.stop());

const { usage, notFound, failed } = exitCodes;

it.each([
  { line: 'put site', want: 'sync', code: failed },
  { line: 'hash site', want: 'sync', code: failed },
  { line: 'file put site', want: 'sync', code: usage },
  { line: 'sync a.txt', want: 'put', code: failed },
  { line: 'sync a.txt', want: 'file put', code: failed },
  { line: 'get a.txt', want: 'file get a.txt', code: usage },
  { line: 'get site', want: 'checkout site DIRECTORY', code: usage },
  { line: 'get site@1', want: 'checkout site@1 DIRECTORY', code: usage },
  { line: 'stat a.txt', want: 'file info a.txt', code: usage },
  { line: `stat ${blob} site`, want: 'trees ls site', code: usage },
  { line: 'rm a.txt', want: 'file rm a.txt', code: usage },
  { line: 'rm site', want: 'trees rm site', code: usage },
  { line: 'ls a.txt', want: 'file info a.txt', code: notFound },
  { line: `ls ${blob}`, want: `stat ${blob}`, code: usage },
  { line: `cat ${blob}`, want: 'get', code: usage },
  { line: 'cat a.txt x', want: 'file get a.txt', code: notFound },
  { line: 'checkout a.txt out', want: 'file get a.txt -o FILE', code: notFound },
  { line: `checkout ${blob} out`, want: `get ${blob} -o FILE`, code: usage },
  { line: `file get ${blob}`, want: `get ${blob}`, code: notFound },
  { line: 'file get site', want: 'checkout site DIRECTORY', code: notFound },
  { line: `file info ${blob}`, want: `stat ${blob}`, code: notFound },
  { line: 'file versions site', want: 'trees ls site', code: notFound },
  { line: 'file prune site --keep-last 1', want: 'trees prune site', code: notFound },
  { line: 'file rm site', want: 'trees rm site', code: notFound },
  { line: 'trees a.txt', want: 'file versions a.txt', code: notFound },
  { line: 'trees prune a.txt --keep-last 1', want: 'file prune a.txt', code: notFound },
  { line: 'trees rm a.txt', want: 'file rm a.txt', code: notFound },
])('"$line" suggests "$want"', async ({ line, want, code }) => {
  const result = await run(...line.split(' '));
  expect(result).toMatchObject({ code, stdout: '', stderr: expect.stringContaining(`cairn ${want}\``) });
});

it('quotes the argument for the shell', async () => {
  expect((await run('get', 'two words')).stderr).toContain("file get 'two words'`");
});

it.each(['get unknown', 'cat site a.txt', 'cat site ../x', 'get a.txt --json', `get a.txt --server ${silentUrl}`])(
  '"%s" prints only its error',
  async (line) => {
    const { code, stderr } = await run(...line.split(' '));
    expect(code).toBe(line === 'cat site a.txt' ? notFound : usage);
    expect(stderr.trimEnd().split('\n')).toHaveLength(1);
  },
);

it.each([
  { args: ['cache', 'stat'], code: notFound, want: 'stats' },
  { args: ['cache', 'clera', 'http/web', '--yes'], code: usage, want: 'clear' },
  { args: ['trees', 'prun'], code: notFound, want: 'prune' },
  { args: ['pin', 'ad', 'release', 'site'], code: usage, want: 'add' },
  { args: ['namespace', 'sett'], code: usage, want: 'set' },
  { args: ['cache', 'ls', 'stat'], code: notFound, want: undefined },
  { args: ['cache', 'stat', '--json'], code: notFound, want: undefined },
  { args: ['cache', 'turbo/web'], code: notFound, want: undefined },
])('suggests the subcommand $want for $args', async ({ args, code, want }) => {
  const result = await run(...args);
  expect(result).toMatchObject({ code, stdout: '' });
  expect(/did you mean (.*)\?/.exec(result.stderr)?.[1]).toBe(want);
});
