// Runs the pytest suite in python/content/ on each supported Python.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { bundledCairn } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { clientsDirectory, installed, pythonProgram, run } from './toolchains.js';

/** h5py has no wheel for Python 3.15. */
const selections = { '3.14': [], '3.15': ['-k', 'not h5py'] };

for (const [version, selection] of Object.entries(selections))
  describeWith(`the client on Python ${version}`, `python${version}`, installed(`python${version}`), () => {
    it('passes its tests of blobs, trees and the fsspec file system', async () => {
      const cwd = await mkdtemp(join(tmpdir(), 'cairn-python-'));
      onTestFinished(() => rm(cwd, { recursive: true }));
      const env = { ...process.env, CAIRN_PROGRAM: bundledCairn };
      const options = ['-q', '--tb=short', '-p', 'no:cacheprovider', '--basetemp', join(cwd, 'tests')];
      const args = [
        '-m',
        'pytest',
        '-W',
        'error::DeprecationWarning',
        ...options,
        ...selection,
        join(clientsDirectory, 'python/content'),
      ];
      expect((await run(await pythonProgram('python', version), args, [0], { cwd, env })).stdout).toMatch(/\d+ passed/);
    });
  });
