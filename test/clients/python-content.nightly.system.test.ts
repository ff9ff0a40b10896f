// Runs the pytest suite in python/content/.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { bundledCairn } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { clientsDirectory, installed, pythonProgram, run } from './toolchains.js';

describeWith('the Python client', 'python3', installed('python3'), () => {
  it('passes its tests of blobs, trees and the fsspec file system', async () => {
    const cwd = await mkdtemp(join(tmpdir(), 'cairn-python-'));
    onTestFinished(() => rm(cwd, { recursive: true }));
    const env = { ...process.env, CAIRN_PROGRAM: bundledCairn };
    const options = ['-q', '--tb=short', '-p', 'no:cacheprovider', '--basetemp', join(cwd, 'tests')];
    const args = ['-m', 'pytest', ...options, join(clientsDirectory, 'python/content')];
    expect((await run(await pythonProgram(), args, [0], { cwd, env })).stdout).toMatch(/\d+ passed/);
  });
});
