// `bin/cairn` as it is installed.

import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { manifestOf } from '../../tools/project.js';
import { projectRoot } from '../support/runner/project-root.js';

const needed = manifestOf(projectRoot).engines.node.replace('>=', '');

/** Runs `cairn get --help` after that code. */
function launchAfter(code: string) {
  const preload = `data:text/javascript,${encodeURIComponent(code)}`;
  const args = ['--import', preload, join(projectRoot, 'bin/cairn'), 'get', '--help'];
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' });
  return { status, stdout, stderr };
}

const launchOn = (version: string) =>
  launchAfter(`Object.defineProperty(process.versions, 'node', { value: '${version}' })`);

it.each(['9.99.0', '24.22.0', '26.9.1'])('refuses Node %s with one line', (version) => {
  const stderr = `cairn needs Node ${needed} or newer, and this is Node ${version}\n`;
  expect(launchOn(version)).toEqual({ status: 1, stdout: '', stderr });
});

it.each([`${needed}.0`, '27.0.0', '100.1.0'])('runs on Node %s', (version) => {
  expect(launchOn(version)).toMatchObject({ status: 0, stderr: '' });
});

it('names the needed Node when the library is loaded on an older one', () => {
  const args = ['--eval', "delete Uint8Array.fromHex; require('cairn')"];
  const { status, stderr } = spawnSync(process.execPath, args, { cwd: projectRoot, encoding: 'utf8' });
  expect([status, stderr]).toEqual([1, expect.stringContaining(`Error: cairn needs Node ${needed} or newer`)]);
});

it("does not load those of Node's modules that would delay every command", () => {
  const { stderr } = launchAfter("process.on('exit', () => console.error(process.moduleLoadList.join('\\n')))");
  expect(stderr).toContain('NativeModule fs');
  expect(stderr.match(/^NativeModule (child_process|.*undici)$/gm)).toBeNull();
});

it('does not open the standard input, which other programs may share', () => {
  const watch = "Object.defineProperty(process, 'stdin', { enumerable: true, get: () => console.error('opened') })";
  expect(launchAfter(watch)).toMatchObject({ status: 0, stderr: '' });
});
