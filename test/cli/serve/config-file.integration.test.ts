import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import { Command } from 'commander';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { applyConfigFile } from '../../../src/cli/serve/config-file.js';
import { addServeCommand } from '../../../src/cli/serve/serve.js';
import { projectRoot } from '../../support/runner/project-root.js';

let directory: string;
let path: string;

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'cairn-config-'));
  path = join(directory, 'cairn.toml');
});

afterEach(() => rm(directory, { recursive: true }));

/** The settings of `cairn serve` with these flags, without and with the file. */
async function settings(text: string | Uint8Array, flags: readonly string[] = []): Promise<Record<string, unknown>> {
  await writeFile(path, text);
  const program = new Command();
  addServeCommand(program);
  const [serve] = program.commands;
  serve!.exitOverride().action(() => {});
  program.parse(['serve', ...flags], { from: 'user' });
  applyConfigFile(serve!, path);
  return serve!.opts();
}

it('is equivalent to the flags, for every flag', async () => {
  const program = new Command();
  addServeCommand(program);
  const values: Record<string, string | number | boolean | string[]> = {
    listen: ['127.0.0.1:1', 'grpc=[::1]:2'],
    data: 'some "where"',
    'index-memory': '2GiB',
    'max-size': 1_000_000,
    'max-blob-size': '2GiB',
    cache: '50GiB',
    keep: '2h',
    upstream: 'http://a:1,https://b:2',
    'when-full': 'evict',
    'cold-after': '1d',
    'slow-calls': '5s',
    'scrub-interval': '30d',
    'cache-size': '1GiB',
    'commit-window': '500ms',
    'keep-deleted': '2d',
    'outage-grace': '0',
    gateway: 'bazel,turbo',
    chunking: 'fixed:1MiB',
    advertise: '10.0.0.1:9000',
    'client-advertise': '10.0.0.2:9000',
    'node-id': 'm1',
    'peer-listen': '127.0.0.1:3',
    peers: 'm1=a:1,m2=b:2',
    join: ['a:1', 'b:2'],
    'trusted-proxy': ['10.0.0.0/8', '::1'],
    'cors-origin': ['https://a', 'https://b'],
    'negotiate-concurrency': 3,
    'recommended-concurrency': 4,
    workers: 0,
    'drain-seconds': 5,
    'allow-registration': 'writer',
  };
  const lines: string[] = [];
  const flags: string[] = [];
  for (const { long, required, argChoices } of program.commands[0]!.options) {
    if (long === '--config') continue;
    const name = long!.slice(2);
    const value = values[name] ?? argChoices?.[1] ?? (required ? 'text' : true);
    lines.push(`${name} = ${JSON.stringify(value)}`);
    flags.push(...(value === true ? [long!] : [value].flat().map((each) => `${long}=${each}`)));
  }
  expect(await settings(lines.join('\n'))).toEqual(await settings('', flags));
});

it('is overridden by the command line', async () => {
  const text = 'no-fast-path = true\nworkers = 3\nlisten = "127.0.0.1:1"\ninsecure = false\n';
  const said = await settings(text, ['--listen', '127.0.0.1:2', '--insecure']);
  expect(said).toEqual({
    listen: [{ protocol: 'all', host: '127.0.0.1', port: 2 }],
    workers: 3,
    insecure: true,
    fastPath: false,
    ui: true,
    chunkSharing: true,
    compressionAtRest: true,
  });
});

it('disables the fast path, as a key and as a flag', async () => {
  expect(await settings('')).toMatchObject({ fastPath: true });
  expect(await settings('no-fast-path = false')).toMatchObject({ fastPath: true });
  expect(await settings('no-fast-path = true')).toMatchObject({ fastPath: false });
  expect(await settings('', ['--no-fast-path'])).toMatchObject({ fastPath: false });
});

it.each([
  { text: '\n# where\ndatta = "x"', wrong: ["3: unknown option '--datta' (Did you mean --data?)"] },
  { text: 'no-lane = true', wrong: [/^1: unknown option '--no-lane'/] },
  { text: 'data = 5', wrong: ['1: data must be a quoted string'] },
  { text: 'workers = true', wrong: ['1: workers must be a number or a quoted string'] },
  { text: 'workers = "many"', wrong: [/^1: option '--workers <count>' argument 'many' is invalid/] },
  { text: 'keep = "4"', wrong: [/is invalid\. expected a duration/] },
  { text: 'insecure = "yes"', wrong: ['1: insecure must be true or false'] },
  { text: 'data = ["a", "b"]', wrong: ['1: data must be a quoted string'] },
  { text: 'listen = [\n  "127.0.0.1:1",\n]\njoin = [1]', wrong: [/^4: join must be a quoted string, or a list/] },
  { text: 'role = "slave"\n\n[raft]\nx = 1', wrong: [/^1: .*master, data, both/, /^3: .*--raft/, /^4: .*--x/] },
  { text: 'config = "x"\nhelp = true\n"" = 1\n"data=x" = 1', wrong: [/--config/, /--help/, /""/, /data=x/] },
  { text: 'data = "a"\ndata = "b"', wrong: [/^2: /] },
  { text: 'workers = 1\ndata = x', wrong: [/^2: /] },
])('reports the line of each error: $text', async ({ text, wrong }) => {
  const error = (await settings(text).catch((reason) => reason)) as Error;
  expect(error).toMatchObject({ code: 'invalid_argument' });
  const lines = error.message.split('\n').map((line) => line.replace(`${path}:`, ''));
  expect(lines).toEqual(wrong.map((each) => (typeof each === 'string' ? each : expect.stringMatching(each))));
});

it('accepts the example in the manual', async () => {
  const page = await readFile(join(projectRoot, 'docs/operating/deploy.md'), 'utf8');
  const [, example] = /```toml\n([^`]*)```/.exec(page)!;
  expect(await settings(example!)).toMatchObject({ data: '/var/lib/cairn' });
});

it('names YAML as the cause', async () => {
  path = join(directory, 'bazel-remote.yaml');
  await expect(settings('dir: /var/cache\n')).rejects.toThrow('TOML, not YAML');
});

it('rejects a missing file', () => {
  expect(() => applyConfigFile(new Command(), join(directory, 'none'))).toThrow(/none cannot be read/);
});

const french = '# réglages\r\ndata = "données"\r\n';

it.each([
  { name: 'UTF-8 with a byte order mark', bytes: Buffer.from(`\ufeff${french}`) },
  { name: 'UTF-16LE', bytes: Buffer.from(`\ufeff${french}`, 'utf16le') },
  { name: 'UTF-16BE', bytes: Buffer.from(`\ufeff${french}`, 'utf16le').swap16() },
])('reads $name', async ({ bytes }) => {
  expect(await settings(bytes)).toMatchObject({ data: 'données' });
});

it.each([
  { name: 'Windows-1252', bytes: Buffer.from(`\n${french}`, 'latin1'), says: /not UTF-8 in line 2/ },
  {
    name: 'UTF-16 that is cut off',
    bytes: Buffer.from(`\ufeff${french}`, 'utf16le').subarray(0, 5),
    says: /not UTF-16/,
  },
  { name: 'UTF-16 without a byte order mark', bytes: Buffer.from('data = "a"', 'utf16le'), says: /UTF-16 without/ },
])('refuses $name, and names the cause', async ({ bytes, says }) => {
  await expect(settings(bytes)).rejects.toThrow(says);
});

it('expands ~ in paths, and nowhere else', async () => {
  expect(await settings('data = "~/cairn"\netcd-prefix = "~/cairn"')).toMatchObject({
    data: join(homedir(), 'cairn'),
    etcdPrefix: '~/cairn',
  });
});

it.each([
  ['workers =\u00a02', /:2: .*column 10, at '\\u00a02'/],
  ['\u200bworkers = 2', /:2: .*column 1, at '\\u200bworkers/],
  ['log-level = "warn\u00a0"', /:2: .*'warn\\u00a0'/],
  ['log-level = \u201cwarn\u201d', /:2: .*column 13, at '\u201cwarn/],
  ['# Only CR ends these lines.\rworkers = 2', /:2: .*control characters/],
])('shows the misleading character in %j', async (line, want) => {
  await expect(settings(`# a\u00a0comment\r\n${line}\r\n`)).rejects.toThrow(want);
});
