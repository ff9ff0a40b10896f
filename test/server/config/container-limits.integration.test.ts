import { mkdir, writeFile } from 'node:fs/promises';
import { availableParallelism, totalmem } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { defaultsWithin, readContainerLimits } from '../../../src/server/config/container-limits.js';
import { startCairnServer } from '../../support/processes/cairn-process.js';
import { withDirectory } from '../../support/stores/local-store.js';

const mib = 2 ** 20;
const unlimited = { processors: availableParallelism(), memoryBytes: undefined };

it.each([
  { name: 'no control groups', groups: '', files: {}, want: unlimited },
  {
    name: 'v2 without limits',
    groups: '0::/',
    files: { 'cpu.max': 'max 100000', 'memory.max': 'max' },
    want: unlimited,
  },
  {
    name: 'v2 with half a CPU',
    groups: '0::/',
    files: { 'cpu.max': '50000 100000', 'memory.max': `${512 * mib}` },
    want: { processors: 1, memoryBytes: 512 * mib },
  },
  {
    name: 'v2 below a smaller slice',
    groups: '0::/slice/cairn.service',
    files: {
      'slice/cairn.service/memory.max': `${512 * mib}`,
      'slice/cairn.service/cpu.max': 'max 100000',
      'slice/memory.max': `${256 * mib}`,
      'slice/cpu.max': '100000 100000',
    },
    want: { processors: 1, memoryBytes: 256 * mib },
  },
  {
    name: 'v1 without limits',
    groups: '4:memory:/\n1:cpu,cpuacct:/\n0::/',
    files: {
      'cpu/cpu.cfs_quota_us': '-1',
      'cpu/cpu.cfs_period_us': '100000',
      'memory/memory.limit_in_bytes': '9223372036854771712',
    },
    want: unlimited,
  },
  {
    name: "v1 in a container, which sees the host's paths",
    groups: '4:memory:/docker/a\n2:cpuset:/\n1:cpu,cpuacct:/docker/a',
    files: {
      'cpu/cpu.cfs_quota_us': '20000',
      'cpu/cpu.cfs_period_us': '100000',
      'memory/memory.limit_in_bytes': `${300 * mib}`,
    },
    want: { processors: 1, memoryBytes: 300 * mib },
  },
])('reads the limits of $name', ({ groups, files, want }) =>
  withDirectory(async (root) => {
    const inGroups = Object.entries(files).map(([path, text]) => [`sys/fs/cgroup/${path}`, text] as const);
    for (const [path, text] of [['proc/self/cgroup', groups] as const, ...inGroups]) {
      await mkdir(dirname(join(root, path)), { recursive: true });
      await writeFile(join(root, path), `${text}\n`);
    }
    expect(readContainerLimits(root)).toEqual(want);
  }),
);

it.each([
  { processors: 1, memory: undefined, workers: 0, index: 1024, messages: 256, streams: 64 },
  { processors: 2, memory: undefined, workers: 2, index: 1024, messages: 256, streams: 64 },
  { processors: 64, memory: undefined, workers: 4, index: 1024, messages: 256, streams: 64 },
  { processors: 64, memory: 256, workers: 0, index: 64, messages: 64, streams: 32 },
  { processors: 64, memory: 512, workers: 1, index: 128, messages: 128, streams: 64 },
  { processors: 64, memory: 1024, workers: 2, index: 256, messages: 256, streams: 64 },
  { processors: 3, memory: 8192, workers: 3, index: 1024, messages: 256, streams: 64 },
])(
  'has defaults for $processors processors and $memory MiB',
  ({ processors, memory, workers, index, messages, streams }) => {
    expect(defaultsWithin({ processors, memoryBytes: memory && memory * mib })).toEqual({
      workers,
      indexMemoryBytes: index * mib,
      messageBudgetBytes: messages * mib,
      streamBudgetBytes: streams * mib,
      runBudgetBytes: Math.min((memory ?? 8192) * mib, totalmem()) / 16,
    });
  },
);

it("leaves one processor to a cache's main thread, and starts no single worker", () => {
  const workersOf = (processors: number) => defaultsWithin({ processors, memoryBytes: undefined }, true).workers;
  expect([1, 2, 3, 4, 16].map(workersOf)).toEqual([0, 0, 2, 3, 4]);
});

it('logs what the server has chosen, and prefers the flags', () =>
  withDirectory(async (data) => {
    const flags = ['--log-level', 'info', '--index-memory', '32MiB', '--workers', '0'];
    const server = await startCairnServer(['--data', data, ...flags]);
    await server.stop();
    const line = server.stderr().match(/^.*"resources".*$/m)![0];
    const { messageBudgetBytes, streamBudgetBytes } = defaultsWithin(readContainerLimits());
    expect(JSON.parse(line)).toMatchObject({
      workers: 0,
      indexMemoryBytes: 32 * mib,
      messageBudgetBytes,
      streamBudgetBytes,
    });
  }));
