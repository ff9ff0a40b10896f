// The results of one run of vitest, as CI and the soak use them. `vitest.config.ts` adds the reporter if CAIRN_REPORT names a file.
// Vitest's own JSON report lacks unhandled errors, the errors of nested hooks, and the time that hooks take.

import { readFileSync, writeFileSync } from 'node:fs';
import type { Reporter, SerializedError, TestCase, TestModule } from 'vitest/node';

export interface TestResult {
  readonly title: string;
  /** With the titles of the enclosing suites. */
  readonly fullName: string;
  /** `pending` if the process ended during the test. */
  readonly status: 'passed' | 'failed' | 'skipped' | 'pending';
  readonly message: string;
  /** A random test records the seed of its current round. */
  readonly seed?: number | undefined;
}

export interface FileResult {
  /** Relative to the root of the checkout in which the tests ran. */
  readonly file: string;
  /** Also true if the file did not load, or a hook failed. */
  readonly hasFailed: boolean;
  /** The errors outside the tests. */
  readonly message: string;
  readonly seconds: number;
  readonly tests: readonly TestResult[];
}

export interface Report {
  readonly files: readonly FileResult[];
  readonly unhandledErrors: readonly string[];
}

export function reportWriter(path: string): Reporter {
  return {
    onTestRunEnd(modules, errors) {
      const report: Report = { files: modules.map(fileResult), unhandledErrors: errors.map(errorText) };
      writeFileSync(path, JSON.stringify(report));
    },
  };
}

/** Undefined if the report is missing or incomplete, as it is after vitest was killed. */
export function readReport(path: string): Report | undefined {
  try {
    return JSON.parse(readFileSync(path, 'utf8')) as Report;
  } catch {
    return undefined;
  }
}

function fileResult(module: TestModule): FileResult {
  const { collectDuration, duration } = module.diagnostic();
  return {
    file: module.relativeModuleId,
    hasFailed: !module.ok(),
    message: [module, ...module.children.allSuites()].flatMap((suite) => suite.errors().map(errorText)).join('\n'),
    seconds: (collectDuration + duration) / 1000,
    tests: [...module.children.allTests()].map(testResult),
  };
}

function testResult(test: TestCase): TestResult {
  const { state, errors = [] } = test.result();
  const { seed } = test.meta() as { seed?: number };
  return { title: test.name, fullName: test.fullName, status: state, message: errors.map(errorText).join('\n'), seed };
}

function errorText({ message, stack }: SerializedError): string {
  return stack?.includes(message) ? stack : `${message}\n${stack ?? ''}`;
}
