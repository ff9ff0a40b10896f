// The last steps of `.ci/run`. Runs in the project's root, and reads a directory with the files NAME.exit and NAME.json of each stage.
//
//   report.js retriable DIRECTORY           prints the test files that the stage `retry` may run once more
//   report.js gate|all DIRECTORY STAGE...   prints the verdict on those stages, and exits with 1 unless it has passed

import { readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { parseTestList } from './test-lists.js';
import { formatVerdict, judge, retriableFiles, type Stage } from './verdict.js';
import { readReport } from './vitest-report.js';

const [command, directory, ...selected] = process.argv.slice(2) as [string, string, ...string[]];

function readStage(name: string): Stage {
  const exitCode = Number(readFileSync(join(directory, `${name}.exit`), 'utf8'));
  return { name, exitCode, report: readReport(join(directory, `${name}.json`)) };
}

const all = readdirSync(directory).flatMap((file) =>
  file.endsWith('.exit') ? readStage(basename(file, '.exit')) : [],
);
const stages = all.filter(({ name }) => name !== 'retry');

if (command === 'retriable') {
  for (const file of retriableFiles(stages)) console.log(file);
} else {
  const verdict = judge({
    isAll: command === 'all',
    selected,
    stages,
    retry: all.find(({ name }) => name === 'retry'),
    filesOnDisk: readdirSync('test', { encoding: 'utf8', recursive: true })
      .filter((path) => /\.(test|spec)\.[cm]?[jt]sx?$/.test(path))
      .map((path) => `test/${path}`),
    allowedSkips: parseTestList(readFileSync('test/allowed-skips.txt', 'utf8')),
    failedSeeds: parseTestList(readFileSync('test/failed-seeds.txt', 'utf8')),
  });
  console.log(formatVerdict(verdict));
  process.exitCode = verdict.failures.length > 0 ? 1 : 0;
}
