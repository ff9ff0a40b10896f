// The last step of `.ci/run`: prints the verdict, and exits with 1 unless the run has passed. Runs in the project's root.
// Takes four arguments per stage: its name, its exit code, the path of its report, and the checkout in which it ran.

import { readdirSync, readFileSync } from 'node:fs';
import { parseTestList } from './test-lists.js';
import { formatVerdict, judge, type Stage } from './verdict.js';
import { readReport } from './vitest-report.js';

const stages: Stage[] = [];
for (let args = process.argv.slice(2); args.length > 0; args = args.slice(4)) {
  const [name, exitCode, report, root] = args as [string, string, string, string];
  stages.push({ name, exitCode: Number(exitCode), files: readReport(report, root) });
}

const verdict = judge({
  stages,
  filesOnDisk: readdirSync('test', { encoding: 'utf8', recursive: true })
    .filter((path) => /\.(test|spec)\.[cm]?[jt]sx?$/.test(path))
    .map((path) => `test/${path}`),
  allowedSkips: parseTestList(readFileSync('test/allowed-skips.txt', 'utf8')),
  failedSeeds: parseTestList(readFileSync('test/failed-seeds.txt', 'utf8')),
});
console.log(formatVerdict(verdict));
process.exitCode = verdict.failures.length > 0 ? 1 : 0;
