// The library's entry point.

import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { projectRoot } from '../support/runner/project-root.js';

function names(program: string, ...flags: string[]): string {
  return execFileSync(process.execPath, [...flags, '-e', program], { cwd: projectRoot, encoding: 'utf8' }).trim();
}

it('exports the same names to CommonJS and ES modules', () => {
  const required = names('console.log(Object.keys(require("cairn")).sort().join())');
  expect(required.split(',')).toContain('connect');
  const imported = 'import * as cairn from "cairn"; console.log(Object.keys(cairn).sort().join())';
  expect(names(imported, '--input-type=module')).toBe(required);
});
