// Suites that need something from outside the project: a program, or published vectors and documents. A suite that lacks it is
// skipped, and says so on standard error.

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'vitest';
import { sharedSkipTitle } from '../../ci/tiers.js';
import { projectRoot } from './project-root.js';

const sharedFolder = process.env.CAIRN_SHARED ?? join(projectRoot, '../shared');

/** Describes a suite that needs `found`. If that is undefined, the suite is skipped, or fails with CAIRN_REQUIRE_ALL=1. */
export function describeWith<T>(name: string, needs: string, found: T | undefined, suite: (found: T) => void): void {
  if (found !== undefined) describe(name, () => suite(found));
  else if (process.env.CAIRN_REQUIRE_ALL === '1')
    describeFailed(name, needs, 'CAIRN_REQUIRE_ALL=1 requires everything');
  else describeSkipped(name, needs, 'is skipped');
}

/** Describes a suite that reads `file` in the shared folder. It is skipped, also in CI, only if the whole folder is absent. */
export function describeShared(name: string, file: string, suite: (path: string) => void): void {
  const path = join(sharedFolder, file);
  if (existsSync(path)) describe(name, () => suite(path));
  else if (existsSync(sharedFolder)) describeFailed(name, file, `${sharedFolder} exists`);
  else describeSkipped(name, file, sharedSkipTitle);
}

function describeFailed(name: string, needs: string, reason: string): void {
  describe(name, () => {
    it(`has ${needs}`, () => {
      throw new Error(`${needs} is missing, and is required because ${reason}`);
    });
  });
}

function describeSkipped(name: string, needs: string, title: string): void {
  process.stderr.write(`SKIPPED ${name}: ${needs} is missing\n`);
  describe.skip(`${name} (${needs} is missing)`, () => it(title, () => {}));
}
