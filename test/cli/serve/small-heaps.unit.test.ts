import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { restartWithSmallHeaps } from '../../../src/cli/serve/small-heaps.js';
import { testDirectory } from '../../support/tiers.js';

/** Returns the arguments of each `execve`. */
function restarts(values: readonly unknown[], overrides: Partial<NodeJS.Process> = {}, isCache = true) {
  const execve = vi.fn();
  const node = {
    execPath: '/node',
    execArgv: ['--trace-gc'],
    argv: ['/node', 'cairn', 'serve'],
    env: {},
    platform: 'linux',
  };
  restartWithSmallHeaps(values, { workers: 1, meta: 'level', fastPath: true, cache: isCache ? {} : undefined }, {
    ...node,
    execve,
    ...overrides,
  } as unknown as NodeJS.Process);
  return execve.mock.calls;
}

it("repeats the command with a limit, and keeps the operator's environment", () => {
  const env = { MALLOC_ARENA_MAX: '8', OTHER: 'x' };
  const command = [
    '/node',
    '--max-semi-space-size=8',
    '--heap-growing-percent=60',
    '--no-allocation-site-pretenuring',
    '--trace-gc',
    'cairn',
    'serve',
  ];
  expect(restarts(['/dev/shm/cache', 5, ['a'], 'x'.repeat(5000)], { env })).toEqual([['/node', command, env]]);
});

it('gives a server that is no cache larger heaps', () => {
  const [, command] = restarts([], {}, false)[0]!;
  expect(command).toContain('--heap-growing-percent=100');
});

it.each([
  { name: 'it has restarted already', overrides: { execArgv: ['--max-semi-space-size=4'] } },
  { name: 'the operator has set a size', overrides: { env: { NODE_OPTIONS: '--max_semi_space_size=32' } } },
  { name: 'a parent talks to it over a channel', overrides: { channel: {} as NonNullable<NodeJS.Process['channel']> } },
  { name: 'a flag names a descriptor', values: [['/dev/fd/3']] },
  { name: 'a flag names the standard input', values: ['/dev/stdin'] },
])('does not restart if $name', ({ values = [], overrides }) => {
  expect(restarts(values, overrides)).toEqual([]);
});

it('does not restart if a flag names a pipe', async () => {
  const path = join(await testDirectory(), 'pipe');
  execFileSync('mkfifo', [path]);
  expect(restarts([path])).toEqual([]);
});
