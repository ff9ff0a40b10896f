import { randomInt } from 'node:crypto';
import { availableParallelism } from 'node:os';
import { defineConfig } from 'vitest/config';
import { cheapPasswords } from './test/support/cheap-passwords.js';
import { compiledSource } from './test/support/compiled-source.js';

// Where it is set, each start of Node reads all those certificates, and the tests start Node a thousand times. None of them
// speaks to anybody outside.
delete process.env.NODE_EXTRA_CA_CERTS;

// Random tests are the same in every run, unless CAIRN_SEED is set, or CAIRN_SECONDS asks for more of them. This file is read
// once for each project.
if (process.env.CAIRN_SEED === undefined) {
  process.env.CAIRN_SEED = String(process.env.CAIRN_SECONDS === undefined ? 1 : randomInt(2 ** 32));
  process.stderr.write(`Random tests begin with CAIRN_SEED=${process.env.CAIRN_SEED}\n`);
}
const secondsEach = Number(process.env.CAIRN_SECONDS ?? 0);

const tiers = ['unit', 'integration', 'system'];

export default defineConfig({
  plugins: process.env.CAIRN_COMPILED === undefined ? [cheapPasswords] : [cheapPasswords, compiledSource],
  test: {
    // Tests wait for disks and for each other's processes, so that four more than there are processors keep them busy.
    maxWorkers: availableParallelism() + 4,
    setupFiles: ['test/support/equal-bytes.ts'],
    testTimeout: 300_000,
    hookTimeout: 300_000,
    // What is waited for comes at once on a quiet machine, and some seconds later on one that also does other things.
    expect: { poll: { timeout: 240_000 } },
    tags: [{ name: 'random', timeout: 600_000 + 1000 * secondsEach }],
    // Tests make much that is soon forgotten. With the usual 16 MiB for it, a tenth of their time goes into collecting it.
    execArgv: ['--max-semi-space-size=64'],
    globalSetup: ['test/support/bundle-command.ts'],
    // One process after another would load the same modules hundreds of times.
    isolate: false,
    projects: tiers.map((name) => ({ extends: true, test: { name, include: [`test/**/*.${name}.test.ts`] } })),
  },
});
