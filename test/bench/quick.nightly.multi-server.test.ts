// Smoke test of the benchmarks. It does not check performance.

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { bundledCairn } from '../support/processes/cairn-process.js';
import { projectRoot } from '../support/runner/project-root.js';
import { quickNode } from '../support/runner/v8-flags.js';

// It starts the servers of all scenarios, while other test files run.
it('runs every scenario to its end', { timeout: 30 * 60_000 }, async () => {
  const options = { cwd: projectRoot, env: { ...process.env, CAIRN_COMMAND: bundledCairn, UV_THREADPOOL_SIZE: '32' } };
  const run = (...[program, ...args]: string[]) => promisify(execFile)(program!, args, options);
  await run('node_modules/.bin/tsc', '-p', 'bench/tsconfig.json');
  const { stdout } = await run(...quickNode, 'dist-bench/bench/main.js', '--quick');
  // Each scenario prints its result, and then its name with its duration.
  const parts = stdout.split(/^([a-z\d/-]+): [\d.]+ s$/m);
  const withResult = parts.filter((_, at) => at % 2 === 1 && /^## .*^\|.*\d/ms.test(parts[at - 1]!));
  const refusal = await run(...quickNode, 'dist-bench/bench/main.js', '--quick', '--only', 'none').catch(String);
  expect(withResult).toEqual(/choose from ([a-z].*)/.exec(`${refusal}`)![1]!.split(', '));
});
