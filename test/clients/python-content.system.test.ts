// Installs the Python client outside the checkout, and runs the pytest suite in python/content/ against that copy.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { bundledCairn } from '../support/cairn-process.js';
import { projectRoot } from '../support/project-root.js';
import { describeWith } from '../support/shared.js';
import { clientsDirectory, installed, pythonProgram, run } from './toolchains.js';

describeWith('the installed Python client', 'python3', installed('python3'), () => {
  it('passes its tests of blobs, trees and the fsspec file system', async () => {
    const cwd = await mkdtemp(join(tmpdir(), 'cairn-python-'));
    onTestFinished(() => rm(cwd, { recursive: true }));
    const packages = join(cwd, 'packages');
    const env = { ...process.env, PYTHONPATH: packages, CAIRN_PROGRAM: bundledCairn };
    const program = await pythonProgram();
    const python = async (...args: string[]) => (await run(program, args, [0], { cwd, env })).stdout;

    const offline = ['--no-index', '--no-deps', '--no-build-isolation', '--disable-pip-version-check'];
    await python('-m', 'pip', 'install', ...offline, '--target', packages, join(projectRoot, 'sdk/python'));
    expect(await python('-c', 'import lumeofs; print(lumeofs.__file__)')).toContain(packages);

    const options = ['-q', '--tb=short', '-p', 'no:cacheprovider', '--basetemp', join(cwd, 'tests')];
    expect(await python('-m', 'pytest', ...options, join(clientsDirectory, 'python/content'))).toMatch(/\d+ passed/);
  });
});
