// A test file's name gives its tier, and whether only `.ci/run --all` runs it. Each combination is a project: see
// docs/internals/testing.md.

import { availableParallelism } from 'node:os';
import { defineConfig, type TestProjectInlineConfiguration } from 'vitest/config';
import { progressReporter } from './test/ci/progress-reporter.js';
import { coreFiles, type Tier } from './test/ci/tiers.js';
import { reportWriter } from './test/ci/vitest-report.js';
import { cheapPasswords } from './test/support/runner/cheap-passwords.js';
import { compiledSource } from './test/support/runner/compiled-source.js';
import { LongestFirst } from './test/support/runner/longest-first.js';
import { recyclingPool } from './test/support/runner/recycling-pool.js';
import { compileCache, testProcessFlags } from './test/support/runner/v8-flags.js';

// With this variable, every start of Node loads those certificates, and the tests start Node a thousand times.
// Only npm gets it back, from `run` in test/clients/toolchains.ts, because its registry may need them.
process.env.NPM_EXTRA_CA_CERTS ??= process.env.NODE_EXTRA_CA_CERTS ?? '';
delete process.env.NODE_EXTRA_CA_CERTS;
process.env.NODE_COMPILE_CACHE = compileCache;

// Every returned buffer is overwritten, also in child processes. See src/base/node/buffers.ts.
// A run that measures memory sets this to the empty string.
process.env.CAIRN_CHECK_BUFFERS ??= '1';

// No test may use the developer's AWS account, or query a real instance metadata service. Child processes inherit this.
for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) delete process.env[name];
process.env.AWS_EC2_METADATA_DISABLED = 'true';
process.env.AWS_CONFIG_FILE = '/nowhere/config';
process.env.AWS_SHARED_CREDENTIALS_FILE = '/nowhere/credentials';

// A test that starts vitest again must not overwrite the report.
const report = process.env.CAIRN_REPORT;
delete process.env.CAIRN_REPORT;

const minute = 60_000;
/** Concurrent multi-server files. One at a time, those of `.ci/run --all` would leave the processors idle. */
const multiServerFiles = process.env.CAIRN_ALL_SEEDS === '1' ? 2 : 1;
const tags = [{ name: 'random' }];

/** Projects run in the order of `groupOrder`, and concurrently if theirs is equal. */
function project(tier: Tier, groupOrder: number, part?: 'nightly' | 'core'): TestProjectInlineConfiguration {
  const isQuick = tier === 'unit' || tier === 'integration';
  // On a new machine, some of the slower tests first download and compile their clients.
  const timeout = (isQuick ? 5 : 15) * minute;
  const parts = { nightly: [`test/**/*.nightly.${tier}.test.ts`], core: coreFiles };
  return {
    plugins: process.env.CAIRN_COMPILED === undefined ? [cheapPasswords] : [cheapPasswords, compiledSource],
    test: {
      name: part === 'nightly' ? `nightly-${tier}` : (part ?? tier),
      include: part ? parts[part] : [`test/**/*.${tier}.test.ts`],
      exclude: part ? [] : Object.values(parts).flat(),
      sequence: { groupOrder },
      // Servers that compete for the processors miss their heartbeats and elect new leaders. The soak wants such chances.
      ...(tier === 'multi-server' && process.env.CAIRN_SECONDS === undefined && { maxWorkers: multiServerFiles }),
      tags,
      setupFiles: [
        'test/support/runner/equal-bytes.ts',
        'test/support/runner/watch-tests.ts',
        'test/support/runner/watch-buffers.ts',
      ],
      testTimeout: timeout,
      hookTimeout: timeout,
      expect: {
        poll: {
          // A condition that holds immediately on an idle machine may take long on a busy one.
          timeout: process.env.CI === undefined && isQuick ? minute : 4 * minute,
          // The slower tests poll with whole commands, which would take the processors from the awaited work.
          interval: isQuick ? 50 : 200,
        },
      },
      execArgv: [...testProcessFlags],
      // A process per file would load the same modules hundreds of times. With one worker, however, vitest would run all
      // files as one task, whose process the pool cannot replace.
      isolate: tier === 'multi-server',
      pool: recyclingPool,
      // Otherwise Vite transforms the compiled code again, and every import in it becomes a slow getter.
      server: { deps: { external: [/\/dist\//] } },
    },
  };
}

export default defineConfig({
  test: {
    // Tests wait for disks and other processes, so keeping the processors busy takes an extra worker.
    maxWorkers: availableParallelism() + 1,
    reporters: report === undefined ? ['minimal', progressReporter()] : ['default', reportWriter(report)],
    silent: 'passed-only',
    sequence: { sequencer: LongestFirst },
    globalSetup: ['test/support/runner/bundle-command.ts'],
    tags,
    projects: [
      project('unit', 0),
      project('integration', 1, 'core'),
      project('integration', 1),
      project('system', 2),
      project('system', 2, 'nightly'),
      project('multi-server', 3),
      project('multi-server', 3, 'nightly'),
    ],
  },
});
