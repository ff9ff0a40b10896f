import { Command } from 'commander';
import { expect, it } from 'vitest';
import { expandCacheFlag } from '../../../src/cli/serve/cache-flag.js';
import { addServerFlags, configOf } from '../../../src/cli/serve/server-flags.js';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { runCairn } from '../../support/processes/cairn-process.js';

function parse(flags: string, fromFile: Record<string, number> = {}): Command {
  const command = new Command();
  addServerFlags(command);
  for (const [name, value] of Object.entries(fromFile)) command.setOptionValueWithSource(name, value, 'config');
  return command.parse(flags.split(' '), { from: 'user' });
}

const expanded = '--gateway all --max-size 1GiB --when-full evict';
const bucket = '--store s3://b/p --cache-size 2GiB';

it.each([
  { flags: '--cache 1GiB', want: expanded },
  { flags: '--cache 1GiB --keep 1h', want: `${expanded} --keep 1h` },
  { flags: '--gateway nx --cache 1GiB', want: '--gateway nx --max-size 1GiB --when-full evict' },
  { flags: '--cache 1GiB --when-full refuse', want: '--gateway all --max-size 1GiB --when-full refuse' },
  { flags: '--cache 1GiB --upstream http://127.0.0.1:1', want: '--max-size 1GiB --upstream http://127.0.0.1:1' },
  { flags: `--cache 1GiB ${bucket}`, want: `${expanded} ${bucket}` },
  { flags: '--cache 1GiB', file: { maxSize: 5 }, want: expanded },
  { flags: '--max-size 1GiB', file: { cache: 2 ** 20 }, want: expanded },
])('expands $flags, with $file in the file', ({ flags, file, want }) => {
  expect(configOf(parse(flags, file))).toEqual(configOf(parse(want)));
});

it.each(['--max-size 2GiB', '--store s3://b/p'])('refuses --cache with only %s', (flags) => {
  expect(() => expandCacheFlag(parse(`--cache 1GiB ${flags}`))).toThrow(
    expect.objectContaining({ code: 'invalid_argument' }),
  );
});

it.each(['--cache', '--max-size'])('refuses a %s whose unit was forgotten', async (flag) => {
  const { code, stderr } = await runCairn(['serve', flag, '50']);
  expect([code, stderr]).toEqual([exitCodes.usage, expect.stringContaining('add a unit')]);
});

it('takes --evict-existing only in a cache', async () => {
  expect(configOf(parse('--cache 1GiB --evict-existing')).cache?.evictsExisting).toBe(true);
  expect((await runCairn(['serve', '--evict-existing'])).code).toBe(exitCodes.usage);
});

it('takes --max-blob-size only in a cache, and with a plausible size', async () => {
  expect(configOf(parse('--cache 1GiB --max-blob-size 5MiB')).cache?.blobBytesMax).toBe(5 * 2 ** 20);
  for (const flags of ['--max-blob-size 5MiB', '--cache 1GiB --max-blob-size 500']) {
    const { code, stderr } = await runCairn(['serve', ...flags.split(' ')]);
    expect([code, stderr]).toEqual([exitCodes.usage, expect.stringContaining('cairn: --max-blob-size')]);
  }
});
