// Decides whether a CI run has passed: every stage exited with 0, every test file on disk ran exactly once, and every test passed
// or is allowed to be skipped. Anything else counts as a failure.

import { formatListedTest, type ListedTest, replayTitle } from './test-lists.js';
import type { FileResult } from './vitest-report.js';

export interface Stage {
  readonly name: string;
  readonly exitCode: number;
  /** Undefined if the stage wrote no report. */
  readonly files: readonly FileResult[] | undefined;
}

export interface Run {
  readonly stages: readonly Stage[];
  readonly filesOnDisk: readonly string[];
  readonly allowedSkips: readonly ListedTest[];
  readonly failedSeeds: readonly ListedTest[];
}

export interface Verdict {
  readonly passedCount: number;
  /** Allowed skips. */
  readonly skippedCount: number;
  readonly failures: readonly string[];
}

/** What `timeout` exits with after it has ended its command, and after it had to kill it. */
const timeoutExitCodes = [124, 137];
const messageLengthMax = 3000;
const listedFilesCountMax = 10;

export function judge(run: Run): Verdict {
  const files = run.stages.flatMap((stage) => stage.files ?? []);
  const tests = files.flatMap(({ file, tests }) => tests.map((test) => ({ file, ...test })));
  const isAllowedSkip = ({ file, title, status }: (typeof tests)[number]) =>
    (status === 'skipped' || status === 'todo') &&
    run.allowedSkips.some((skip) => skip.file === file && skip.title === title);

  const testFailures = tests
    .filter((test) => test.status !== 'passed' && !isAllowedSkip(test))
    .map(({ file, fullName, status, failureMessages }) =>
      status === 'failed'
        ? `${file}: ${fullName}\n${failureMessages?.join('\n').slice(0, messageLengthMax)}`
        : `${file}: ${fullName}: did not run to its end (${status}), and test/allowed-skips.txt does not allow that`,
    );
  return {
    passedCount: tests.filter(({ status }) => status === 'passed').length,
    skippedCount: tests.filter(isAllowedSkip).length,
    failures: [
      ...testFailures,
      ...files.flatMap(fileFailures),
      ...staleLines(run, files),
      ...miscountedFiles(run.filesOnDisk, files),
      ...run.stages.flatMap(stageFailures),
    ],
  };
}

/** Repeats the failures, since the end of a long log is what gets read, and closes with the counts. */
export function formatVerdict({ passedCount, skippedCount, failures }: Verdict): string {
  const counts = `${passedCount} passed, ${failures.length} failed, ${skippedCount} skipped`;
  return [...failures.map((failure) => `FAILED ${failure}\n`), counts].join('\n');
}

/** Failures of a file that none of its tests reports. */
function fileFailures({ file, hasFailed, message, tests }: FileResult): string[] {
  if (tests.some(({ status }) => status === 'failed')) return [];
  if (hasFailed) return [`${file}: failed outside its tests\n${message.slice(0, messageLengthMax)}`];
  return tests.length === 0 ? [`${file}: ran no test`] : [];
}

function staleLines({ allowedSkips, failedSeeds }: Run, files: readonly FileResult[]): string[] {
  const isMissing = (path: string, title: string) =>
    !files.some(({ file, tests }) => file === path && tests.some((test) => test.title === title));
  const describe = (list: string) => (line: ListedTest) => `${list} names no test that ran: ${formatListedTest(line)}`;
  return [
    ...allowedSkips.filter(({ file, title }) => isMissing(file, title)).map(describe('test/allowed-skips.txt')),
    ...failedSeeds.filter((line) => isMissing(line.file, replayTitle(line))).map(describe('test/failed-seeds.txt')),
  ];
}

function miscountedFiles(filesOnDisk: readonly string[], files: readonly FileResult[]): string[] {
  const ran = files.map(({ file }) => file);
  const faults = {
    'did not run': filesOnDisk.filter((file) => !ran.includes(file)),
    'ran more than once': [...new Set(ran.filter((file, index) => ran.indexOf(file) !== index))],
    'ran and are not on disk': ran.filter((file) => !filesOnDisk.includes(file)),
  };
  return Object.entries(faults)
    .filter(([, paths]) => paths.length > 0)
    .map(([fault, paths]) => {
      const more = paths.length > listedFilesCountMax ? ', …' : '';
      return `test files that ${fault} (${paths.length}): ${paths.slice(0, listedFilesCountMax).join(', ')}${more}`;
    });
}

function stageFailures({ name, exitCode, files }: Stage): string[] {
  if (timeoutExitCodes.includes(exitCode)) return [`stage ${name}: timed out or was killed`];
  if (files === undefined) return [`stage ${name}: wrote no report, and exited with ${exitCode}`];
  // An unhandled error, or a worker that died, shows only in the exit code.
  const isExplained = files.some(({ hasFailed }) => hasFailed);
  return exitCode === 0 || isExplained ? [] : [`stage ${name}: exited with ${exitCode}; its log has the cause`];
}
