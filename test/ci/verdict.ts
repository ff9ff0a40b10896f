// Decides whether a CI run has passed: every stage exited with 0, every test file of the run ran exactly once, and every test
// passed or is allowed to be skipped. Anything else counts as a failure, with one exception: a multi-server file that failed may
// run once more. If it then passes, so does the run, and the verdict names the file as flaky.

import { formatListedTest, type ListedTest, replayTitle } from './test-lists.js';
import { isNightly, sharedSkipTitle, tierOf } from './tiers.js';
import type { FileResult, Report, TestResult } from './vitest-report.js';

export interface Stage {
  readonly name: string;
  readonly exitCode: number;
  /** Undefined if the stage wrote no report. */
  readonly report: Report | undefined;
}

export interface Run {
  /** False for the gate. */
  readonly isAll: boolean;
  /** The names of the stages that were to run. Default: all. */
  readonly selected?: readonly string[];
  readonly stages: readonly Stage[];
  /** The second run of the `retriableFiles`. */
  readonly retry?: Stage | undefined;
  readonly filesOnDisk: readonly string[];
  readonly allowedSkips: readonly ListedTest[];
  readonly failedSeeds: readonly ListedTest[];
}

export interface Verdict {
  readonly passedCount: number;
  /** Allowed skips. */
  readonly skips: readonly string[];
  /** The first failures of the files that passed when they ran again. */
  readonly flakes: readonly string[];
  readonly failures: readonly string[];
  readonly slowestFiles: readonly FileResult[];
}

/** What `timeout` exits with after it has ended its command, and after it had to kill it. */
const timeoutExitCodes = [124, 137];
const messageLengthMax = 3000;
const listedFilesCountMax = 10;

export function retriableFiles(stages: readonly Stage[]): string[] {
  return filesOf(stages)
    .filter(({ file, hasFailed }) => hasFailed && tierOf(file) === 'multi-server')
    .map(({ file }) => file);
}

export function judge(run: Run): Verdict {
  const { stages, retry, allowedSkips } = run;
  const first = filesOf(stages);
  const retriable = retriableFiles(stages);
  const passedRetries = (retry?.report?.files ?? []).filter((each) => !each.hasFailed && retriable.includes(each.file));
  const files = first.map((result) => passedRetries.find(({ file }) => file === result.file) ?? result);
  const tests = files.flatMap(({ file, tests }) => tests.map((test) => ({ file, ...test })));
  const isAllowedSkip = ({ file, title, status }: (typeof tests)[number]) =>
    status === 'skipped' &&
    (title === sharedSkipTitle || allowedSkips.some((skip) => skip.file === file && skip.title === title));
  // A failed hook skips the tests that follow it.
  const hasPassed = (path: string) => files.some(({ file, hasFailed }) => file === path && !hasFailed);
  const unfinished = tests
    .filter((test) => test.status !== 'passed' && !isAllowedSkip(test) && hasPassed(test.file))
    .map(
      ({ file, fullName, status }) =>
        `${file}: ${fullName}: did not run to its end (${status}), and test/allowed-skips.txt does not allow that`,
    );
  return {
    passedCount: tests.filter(({ status }) => status === 'passed').length,
    skips: tests.filter(isAllowedSkip).map(({ file, fullName }) => `${file}: ${fullName}`),
    flakes: first.filter((result) => !files.includes(result)).flatMap(fileFailures),
    failures: [
      ...files.flatMap(fileFailures),
      ...unfinished,
      ...staleLines(run, files),
      ...miscountedFiles(run, files),
      ...(retry === undefined ? stages : [...stages, retry]).flatMap(stageFailures),
    ],
    slowestFiles: files.toSorted((a, b) => b.seconds - a.seconds).slice(0, listedFilesCountMax),
  };
}

/** Repeats the failures, since the end of a long log is what gets read, and closes with the counts. */
export function formatVerdict({ passedCount, skips, flakes, failures, slowestFiles }: Verdict): string {
  return [
    'The slowest files:',
    ...slowestFiles.map(({ file, seconds }) => `${seconds.toFixed(0).padStart(6)} s  ${file}`),
    '',
    ...skips.map((skip) => `SKIPPED ${skip}`),
    ...flakes.map((flake) => `FLAKY ${flake}\n`),
    ...failures.map((failure) => `FAILED ${failure}\n`),
    `${passedCount} passed, ${failures.length} failed, ${skips.length} skipped`,
  ].join('\n');
}

function filesOf(stages: readonly Stage[]): FileResult[] {
  return stages.flatMap(({ report }) => report?.files ?? []);
}

function belongsTo({ isAll, selected }: Run, file: string): boolean {
  const tier = tierOf(file);
  const stage = tier === 'system' || tier === 'multi-server' ? tier : 'plain';
  return (isAll || !isNightly(file)) && selected?.includes(stage) !== false;
}

function fileFailures({ file, hasFailed, message, tests }: FileResult): string[] {
  const describe = ({ fullName, message }: TestResult) => `${file}: ${fullName}\n${message.slice(0, messageLengthMax)}`;
  const failed = tests.filter(({ status }) => status === 'failed').map(describe);
  if (failed.length > 0) return failed;
  if (hasFailed) return [`${file}: failed outside its tests\n${message.slice(0, messageLengthMax)}`];
  return tests.length === 0 ? [`${file}: ran no test`] : [];
}

function staleLines(run: Run, files: readonly FileResult[]): string[] {
  const isMissing = (path: string, title: string) =>
    !run.filesOnDisk.includes(path) ||
    (belongsTo(run, path) &&
      !files.some(({ file, tests }) => file === path && tests.some((test) => test.title === title)));
  const describe = (list: string) => (line: ListedTest) => `${list} names no test that ran: ${formatListedTest(line)}`;
  return [
    ...run.allowedSkips.filter(({ file, title }) => isMissing(file, title)).map(describe('test/allowed-skips.txt')),
    ...run.failedSeeds.filter((line) => isMissing(line.file, replayTitle(line))).map(describe('test/failed-seeds.txt')),
  ];
}

function miscountedFiles(run: Run, files: readonly FileResult[]): string[] {
  const expected = run.filesOnDisk.filter((file) => belongsTo(run, file));
  const ran = files.map(({ file }) => file);
  const faults = {
    'did not run': expected.filter((file) => !ran.includes(file)),
    'ran more than once': [...new Set(ran.filter((file, index) => ran.indexOf(file) !== index))],
    'do not belong to this run': ran.filter((file) => !expected.includes(file)),
  };
  return Object.entries(faults)
    .filter(([, paths]) => paths.length > 0)
    .map(([fault, paths]) => {
      const more = paths.length > listedFilesCountMax ? ', …' : '';
      return `test files that ${fault} (${paths.length}): ${paths.slice(0, listedFilesCountMax).join(', ')}${more}`;
    });
}

function stageFailures({ name, exitCode, report }: Stage): string[] {
  if (timeoutExitCodes.includes(exitCode)) return [`stage ${name}: timed out or was killed`];
  if (report === undefined) return [`stage ${name}: wrote no report, and exited with ${exitCode}`];
  const errors = report.unhandledErrors.map((error) => `stage ${name}: unhandled ${error.slice(0, messageLengthMax)}`);
  const isExplained = errors.length > 0 || report.files.some(({ hasFailed }) => hasFailed);
  return exitCode === 0 || isExplained ? errors : [`stage ${name}: exited with ${exitCode}; its log has the cause`];
}
