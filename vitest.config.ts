// A test file's name gives its tier, and each tier is a project: see docs/internals/testing.md.

import { availableParallelism } from 'node:os';
import { defineConfig } from 'vitest/config';
import { cheapPasswords } from './test/support/cheap-passwords.js';
import { compiledSource } from './test/support/compiled-source.js';
import { LongestFirst } from './test/support/longest-first.js';
import { recyclingPool } from './test/support/recycling-pool.js';
import { compileCache, testProcessFlags } from './test/support/v8-flags.js';

// With this variable, every start of Node loads those certificates, and the tests start Node a thousand times.
// Only npm gets it back, from `run` in test/clients/toolchains.ts, because its registry may need them.
process.env.NPM_EXTRA_CA_CERTS ??= process.env.NODE_EXTRA_CA_CERTS ?? '';
delete process.env.NODE_EXTRA_CA_CERTS;
process.env.NODE_COMPILE_CACHE = compileCache;

// No test may use the developer's AWS account, or query a real instance metadata service. Child processes inherit this.
for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) delete process.env[name];
process.env.AWS_EC2_METADATA_DISABLED = 'true';
process.env.AWS_CONFIG_FILE = '/nowhere/config';
process.env.AWS_SHARED_CREDENTIALS_FILE = '/nowhere/credentials';

const minute = 60_000;

/** In the order in which they run. */
const tiers = [
  { name: 'unit', timeout: 5 * minute },
  { name: 'integration', timeout: 5 * minute },
  // On a new machine, some of these first download and compile their clients.
  { name: 'system', timeout: 15 * minute },
];

const tags = [{ name: 'random' }];

export default defineConfig({
  test: {
    // Tests wait for disks and other processes, so keeping the processors busy takes an extra worker. `test:system` has
    // a fixed number: its tests start clusters, whose servers miss their deadlines on an overloaded machine.
    maxWorkers: availableParallelism() + 1,
    reporters: ['minimal'],
    silent: 'passed-only',
    sequence: { sequencer: LongestFirst },
    globalSetup: ['test/support/bundle-command.ts'],
    tags,
    projects: tiers.map(({ name, timeout }, index) => ({
      plugins: process.env.CAIRN_COMPILED === undefined ? [cheapPasswords] : [cheapPasswords, compiledSource],
      test: {
        name,
        include: [`test/**/*.${name}.test.ts`],
        sequence: { groupOrder: index },
        tags,
        setupFiles: ['test/support/equal-bytes.ts', 'test/support/watch-tests.ts'],
        testTimeout: timeout,
        hookTimeout: timeout,
        expect: {
          poll: {
            // A condition that holds immediately on an idle machine may take long on a busy one.
            timeout: process.env.CI === undefined && name !== 'system' ? minute : 4 * minute,
            // System tests poll with whole commands, which would take the processors from the awaited work.
            interval: name === 'system' ? 200 : 50,
          },
        },
        execArgv: [...testProcessFlags],
        // A process per file would load the same modules hundreds of times.
        isolate: false,
        pool: recyclingPool,
        // Otherwise Vite transforms the compiled code again, and every import in it becomes a slow getter.
        server: { deps: { external: [/\/dist\//] } },
      },
    })),
  },
});
