// Checks that the demo's output reports the expected results.

import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { projectRoot } from '../../support/runner/project-root.js';
import { readProjectFile } from '../../support/runner/source-tree.js';

it('puts, negotiates again and reads back, then syncs, compares and checks out', async () => {
  const demo = join(projectRoot, 'dist-tools/demo/demo.js');
  const { stdout } = await promisify(execFile)(process.execPath, [demo]);
  const missing = [...stdout.matchAll(/(\d+) of (\d+) are missing/g)].map(([, lacks, all]) => [lacks, all]);
  const all = missing[0]?.[1];
  expect(missing).toEqual([
    [all, all],
    ['0', all],
  ]);
  expect(stdout).toContain(`"${readProjectFile('src/base/store/blob-store.ts').slice(3, 63)}"`);
  const [, same, files] = /(\d+) of (\d+) files are the same/.exec(stdout)!;
  expect(same).toBe(files);
  expect(stdout).toMatch(/^ {5}M base\/clock\.ts$/m);
});
