// Reads the report of vitest's JSON reporter, and keeps what CI and the soak use.

import { readFileSync } from 'node:fs';
import { relative } from 'node:path';

export interface TestResult {
  readonly title: string;
  /** With the titles of the enclosing suites. */
  readonly fullName: string;
  /** `passed`, `failed`, `skipped` or `todo`; `pending` if the process ended during the test. */
  readonly status: string;
  readonly failureMessages?: readonly string[] | null;
  /** A random test records the seed of its current round. */
  readonly meta?: { readonly seed?: number };
}

export interface FileResult {
  /** Relative to the root of the checkout in which the tests ran. */
  readonly file: string;
  /** Also true if the file did not load, or a hook failed. */
  readonly hasFailed: boolean;
  readonly message: string;
  readonly tests: readonly TestResult[];
}

interface JsonReport {
  readonly testResults: readonly { name: string; status: string; message: string; assertionResults: TestResult[] }[];
}

/** Undefined if the report is missing or incomplete, as it is after vitest was killed. */
export function readReport(path: string, root: string): FileResult[] | undefined {
  try {
    const { testResults } = JSON.parse(readFileSync(path, 'utf8')) as JsonReport;
    return testResults.map(({ name, status, message, assertionResults }) => ({
      file: relative(root, name),
      hasFailed: status === 'failed',
      message,
      tests: assertionResults,
    }));
  } catch {
    return undefined;
  }
}
