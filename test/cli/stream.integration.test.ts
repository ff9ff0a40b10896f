import { once } from 'node:events';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import { silentUrl } from '../support/network/silent-address.js';
import {
  type CairnServerProcess,
  finished,
  runCairn,
  spawnCairn,
  startCairnServer,
} from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';

const work = suiteDirectory('stream');
let server: CairnServerProcess;
beforeAll(async () => {
  server = await startCairnServer(['--data', join(work, 'data')]);
});
afterAll(() => server.stop());

const run = (args: readonly string[], input = '') => runCairn(['stream', ...args], { server: server.url, input });
const printed = async (args: readonly string[], input?: string) => {
  const { code, stdout, stderr } = await run(args, input);
  expect({ code, stderr }).toEqual({ code: exitCodes.ok, stderr: '' });
  return stdout;
};

it('publishes, follows, ends and removes a stream', async () => {
  expect(await printed(['publish', 'log', '--keep-live', '--type', 'text/plain'], 'hel')).toBe('');
  const following = printed(['follow', 'log', '--from', '1']);
  expect(await printed(['ls'])).toBe('live\t3\tlog\n');
  const digest = 'blake3:ea8f163db38682925e4491c5e58d4bb3506ef8c14eb78a86e908c5624a67200f';
  expect(await printed(['publish', 'log'], 'lo')).toBe(`${digest} 5\n`);
  expect(await following).toBe('ello');
  expect(await printed(['status', 'log'])).toMatch(/^key\tlog\nstate\tover\nsize\t5\n.*type\ttext\/plain\n/s);
  expect(JSON.parse(await printed(['stop', 'log', '--json']))).toEqual({ digest, size: 5 });
  expect(await printed(['follow', 'log'])).toBe('hello');
  await printed(['rm', 'log']);
  expect(await printed(['ls'])).toBe('');
});

it('does not end the stream of a publisher that has replaced it', async () => {
  const first = spawnCairn(['stream', 'publish', 'retried'], { server: server.url });
  const result = finished(first);
  first.stdin.write('one');
  await expect.poll(async () => (await run(['ls', '--prefix', 'retried'])).stdout).toBe('live\t3\tretried\n');
  await printed(['publish', 'retried', '--keep-live'], 'two');
  first.stdin.end();
  expect(await result).toMatchObject({ code: exitCodes.failed, stderr: expect.stringContaining('taken over') });
  expect(await printed(['ls', '--prefix', 'retried'])).toBe('live\t6\tretried\n');
  await printed(['rm', 'retried']);
});

it('reads all of its input after a failure with --keep-reading, and says what is lost', async () => {
  const publisher = spawnCairn(['stream', 'publish', 'lost', '--keep-reading'], { server: server.url });
  const result = finished(publisher);
  publisher.stdin.write('one');
  await expect.poll(async () => (await run(['ls', '--prefix', 'lost'])).stdout).toBe('live\t3\tlost\n');
  await printed(['stop', 'lost']);
  // More than the publisher would buffer. A closed pipe would fail the write.
  await pipeline([Buffer.alloc(30_000_000)], publisher.stdin);
  const { code, stdout, stderr } = await result;
  expect({ code, stdout }).toEqual({ code: exitCodes.failed, stdout: '' });
  expect(stderr).toMatch(
    /^warning: discarding .*\ncairn: up to 30,?000,?000 bytes of the input lost, from offset 3: .*\n$/,
  );
  await printed(['rm', 'lost']);
});

it('warns of an offset beyond the end', async () => {
  await printed(['publish', 'short'], 'abc');
  expect(await printed(['follow', 'short', '--from', '3'])).toBe('');
  expect((await run(['follow', 'short', '--from', '4'])).stderr).toMatch(/^warning: offset 4 is beyond .* at 3\b.*\n$/);
  await printed(['rm', 'short']);
});

it('deletes by prefix and age only when confirmed, and live streams only when abandoned', async () => {
  await printed(['publish', 'ci/ended'], '1');
  await printed(['publish', 'ci/live', '--keep-live'], '22');
  await printed(['publish', 'cinema'], '333');
  const [ended, live] = ['over\t1\tci/ended\n', 'live\t2\tci/live\n'];
  const remove = (...flags: string[]) => run(['rm', '--prefix', 'ci/', ...flags]);
  expect(await remove()).toMatchObject({
    code: exitCodes.failed,
    stderr: expect.stringContaining('delete 1 stream ('),
  });
  expect(await remove('--dry-run', '--yes')).toMatchObject({ code: exitCodes.ok, stdout: ended });
  expect(await remove('--older-than', '1d', '--abandoned', '--yes')).toMatchObject({ code: exitCodes.ok, stdout: '' });
  expect(await printed(['ls', '--prefix', 'ci/'])).toBe(ended + live);
  const idle = ['--older-than', '1s', '--abandoned'];
  await expect.poll(async () => (await remove(...idle, '--dry-run')).stdout).toBe(ended + live);
  const skipped = expect.stringContaining('skipped 1 live stream');
  expect(await remove('--older-than', '1s', '--yes')).toMatchObject({
    code: exitCodes.ok,
    stdout: ended,
    stderr: skipped,
  });
  expect(await remove(...idle, '--yes')).toMatchObject({ code: exitCodes.ok, stdout: live });
  expect(await printed(['ls', '--prefix', 'ci'])).toBe('over\t3\tcinema\n');
});

it('names the namespaces that a prefix matches', async () => {
  for (const key of ['logs/a', 'logs/b/c', 'logs-prod/a', 'logstash']) await printed(['publish', key]);
  const tally = '4 streams (1 in logs-prod, 2 in logs, 1 in no namespace)';
  for (const flags of [[], ['--dry-run'], ['--yes']])
    expect((await run(['rm', '--prefix', 'logs', ...flags])).stderr).toContain(tally);
});

it('waits through an outage only as long as --wait says', async () => {
  const own = await startCairnServer(['--data', join(work, 'outage')]);
  onTestFinished(async () => void (await own.stop()));
  const start = (...args: string[]) => spawnCairn(['stream', ...args, '--wait', '1s'], { server: own.url });
  const publisher = start('publish', 'log');
  const published = finished(publisher);
  publisher.stdin.write('one');
  await expect.poll(async () => (await runCairn(['stream', 'ls'], { server: own.url })).stdout).toBe('live\t3\tlog\n');
  const follower = start('follow', 'log');
  const followed = finished(follower);
  await once(follower.stdout, 'data');
  await own.stop();
  publisher.stdin.end('two');
  for (const { code } of [await published, await followed]) expect(code).toBe(exitCodes.unreachable);
  await printed(['publish', 'impatient', '--wait', '0']);
  await printed(['rm', 'impatient']);
});

it('fails over to the next server', async () => {
  const result = await runCairn(['stream', 'ls'], { server: `${silentUrl}, ${server.url}` });
  expect(result).toMatchObject({ code: exitCodes.ok, stderr: '' });
});

it.each([
  { args: ['follow', 'none'], code: exitCodes.notFound, message: 'stream "none" not found' },
  {
    args: ['follow', 'none', '--from', 'x'],
    code: exitCodes.usage,
    message: '--from "x" is not a non-negative integer',
  },
  {
    args: ['follow', 'none', '--from', '1', '--now'],
    code: exitCodes.usage,
    message: '--from and --now are mutually exclusive',
  },
  { args: ['ls', '--prefix', 'a\n'], code: exitCodes.usage, message: 'stream key must be' },
  { args: ['rm', '--yes'], code: exitCodes.usage, message: 'pass either a key' },
  { args: ['rm', 'none', '--older-than', '1d'], code: exitCodes.usage, message: 'pass either a key' },
  { args: ['rm', 'none', '--dry-run'], code: exitCodes.usage, message: '--dry-run requires' },
  { args: ['rm', '--prefix', '', '--yes'], code: exitCodes.usage, message: 'must not be empty' },
  { args: ['rm', '--prefix', 'a', '--abandoned', '--yes'], code: exitCodes.usage, message: '--abandoned requires' },
  { args: ['stop', 'none'], code: exitCodes.notFound, message: 'not found' },
  { args: ['publish', 'new', '/no/such/file'], code: exitCodes.failed, message: 'cannot read /no/such/file' },
  { args: ['publish', ''], code: exitCodes.usage, message: 'stream key must be' },
])('refuses $args', async ({ args, code, message }) => {
  expect(await run(args)).toMatchObject({ code, stderr: expect.stringContaining(message) });
});
