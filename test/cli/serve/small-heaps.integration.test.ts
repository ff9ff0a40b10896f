import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { testDirectory } from '../../support/servers/tiers.js';

const compiled = new URL('../../../dist/cli/serve/small-heaps.js', import.meta.url);

/** Returns the arguments of each `execve` of a new process, which the shell starts with these redirections. */
function restarts(
  values: readonly unknown[],
  overrides: Partial<NodeJS.Process> = {},
  isCache = true,
  redirections = '',
) {
  const { execPath } = process;
  const node = { execPath, execArgv: ['--trace-gc'], argv: [execPath, 'cairn', 'serve'], env: {}, ...overrides };
  const config = { workers: 1, meta: 'level', fastPath: true, cache: isCache ? {} : undefined };
  const script = `import('${compiled}').then(({ restartWithSmallHeaps }) => {
    const [values, config, node, calls] = ${JSON.stringify([values, config, node, []])};
    restartWithSmallHeaps(values, config, { ...node, execve: (...call) => calls.push(call) });
    console.log(JSON.stringify(calls));
  })`;
  const output = execFileSync('sh', ['-c', `: | "$0" -e "$1" ${redirections}`, execPath, script], { encoding: 'utf8' });
  return JSON.parse(output) as [string, string[], object][];
}

it("repeats the command with a limit, and keeps the operator's environment", () => {
  const env = { MALLOC_ARENA_MAX: '8', OTHER: 'x' };
  const command = [
    process.execPath,
    '--max-semi-space-size=8',
    '--heap-growing-percent=60',
    '--no-allocation-site-pretenuring',
    '--trace-gc',
    'cairn',
    'serve',
  ];
  expect(restarts(['/dev/shm/cache', 5, ['a'], 'x'.repeat(5000)], { env })).toEqual([[process.execPath, command, env]]);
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
  { name: 'it has inherited a file, as from flock', redirections: '9<"$0"' },
  { name: 'it has inherited a directory', redirections: '9</' },
  ...(process.platform === 'linux' ? [{ name: 'it has inherited a pipe', redirections: '9<&0 </dev/null' }] : []),
  { name: 'Node refuses the flags', overrides: { execPath: 'false' } },
])('does not restart if $name', ({ values = [], overrides, redirections }) => {
  expect(restarts(values, overrides, true, redirections)).toEqual([]);
});

it('does not restart if a flag names a pipe', async () => {
  const path = join(await testDirectory(), 'pipe');
  execFileSync('mkfifo', [path]);
  expect(restarts([path])).toEqual([]);
});
