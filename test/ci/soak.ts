// `npm run test:soak -- DURATION [FILTER...]`: runs the random tests of the matching files with new seeds, for about that long in
// total. It runs them in passes, each of which shares the remaining time equally, and stops after a pass with a failure.

import { spawnSync } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { join } from 'node:path';
import { failedSeedLines, parseDuration, testsPerWorkerMax } from './soak-plan.js';
import { readReport } from './vitest-report.js';

/** Chaos tests mostly wait, so there are more workers than processors. */
const workersCount = availableParallelism() + 2;
const elapsedSeconds = () => performance.now() / 1000;

function vitest(args: readonly string[], env: NodeJS.ProcessEnv = {}): boolean {
  const command = ['node_modules/vitest/vitest.mjs', ...args, '--tags-filter=random', `--maxWorkers=${workersCount}`];
  return spawnSync(process.execPath, command, { stdio: 'inherit', env: { ...process.env, ...env } }).status === 0;
}

/** The number of random tests in each matching file that has some. */
function countRandomTests(filters: readonly string[], directory: string): Map<string, number> {
  const path = join(directory, 'tests.json');
  if (!vitest(['list', ...filters, `--json=${path}`])) throw new Error('vitest could not list the tests');
  const counts = new Map<string, number>();
  for (const { file } of JSON.parse(readFileSync(path, 'utf8')) as { file: string }[]) {
    counts.set(file, (counts.get(file) ?? 0) + 1);
  }
  return counts;
}

/** Returns the exit code. */
function soak(totalSeconds: number, filters: readonly string[], directory: string): number {
  const counts = countRandomTests(filters, directory);
  if (counts.size === 0) {
    console.error(`no random test matches ${filters.join(' ')}`);
    return 2;
  }
  const testsInSequence = testsPerWorkerMax([...counts.values()], workersCount);
  for (let pass = 1; ; pass++) {
    const start = elapsedSeconds();
    const seconds = Math.max((totalSeconds - start) / testsInSequence, 0.1).toFixed(1);
    const seed = String(randomInt(2 ** 32));
    const report = join(directory, `${pass}.json`);
    console.log(`\nsoak, pass ${pass}: ${counts.size} files, ${seconds} s per test, from seed ${seed}`);
    if (!vitest(['run', ...counts.keys()], { CAIRN_SEED: seed, CAIRN_SECONDS: seconds, CAIRN_REPORT: report })) {
      const lines = failedSeedLines(readReport(report)?.files ?? []);
      console.log(`\nsoak: the pass that began with CAIRN_SEED=${seed} has failed`);
      if (lines.length > 0) console.log(`Lines for test/failed-seeds.txt:\n\n${lines.join('\n')}`);
      return 1;
    }
    // A pass takes time to start, and each test finishes its last round. A much shorter pass would be mostly that.
    const end = elapsedSeconds();
    if (totalSeconds - end < Math.max(totalSeconds / 20, (end - start) / 5)) break;
  }
  console.log(`soak: no failure in ${Math.round(elapsedSeconds())} s`);
  return 0;
}

const [duration = '', ...filters] = process.argv.slice(2);
const totalSeconds = parseDuration(duration);
if (totalSeconds === undefined) {
  console.error('usage: npm run test:soak -- DURATION [FILTER...], with a duration like 90s, 30m or 2h');
  process.exit(2);
}
const directory = mkdtempSync(join(tmpdir(), 'cairn-soak-'));
try {
  process.exitCode = soak(totalSeconds, filters, directory);
} finally {
  rmSync(directory, { recursive: true });
}
