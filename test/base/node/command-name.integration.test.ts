import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { commandName } from '../../../src/base/node/command-name.js';
import { projectRoot } from '../../support/runner/project-root.js';

let root: string;

beforeAll(() => {
  root = mkdtempSync(join(tmpdir(), 'cairn-command-'));
});
afterAll(() => rmSync(root, { recursive: true }));

it('is the relative path in a checkout', () => {
  const program = join(projectRoot, 'bin/cairn');
  expect(commandName(program, '')).toBe(relative(process.cwd(), program));
});

it('is the bare name for an installed package, also through its symlink', () => {
  mkdirSync(join(root, 'node_modules/cairn/bin'), { recursive: true });
  const installed = join(root, 'node_modules/cairn/bin/cairn');
  writeFileSync(installed, '');
  symlinkSync(installed, join(root, 'cairn'));
  expect(commandName(installed)).toBe('cairn');
  expect(commandName(join(root, 'cairn'))).toBe('cairn');
});

it('is the bare name if the PATH leads to this program, and not to another installation', () => {
  const [program, other] = [join(projectRoot, 'bin/cairn'), mkdtempSync(join(root, 'other-'))];
  writeFileSync(join(other, 'cairn'), '');
  expect(commandName(program, `${projectRoot}/bin:${other}`)).toBe('cairn');
  expect(commandName(program, `${other}:${projectRoot}/bin`)).toBe(relative(process.cwd(), program));
});

it('is quoted if its path has a space', () => {
  const program = join(root, 'my cairn');
  writeFileSync(program, '');
  expect(commandName(program, '')).toMatch(/^'.*\/my cairn'$/);
});
