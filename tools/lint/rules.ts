// What the rules have in common: their form, and the files that they check.

import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { project } from '../project.js';

/** Each key states a rule, and its function lists the violations. */
export type Rules = Readonly<Record<string, () => readonly string[]>>;

export const exists = (path: string) => existsSync(join(project, path));
export const readProjectFile = (path: string) => readFileSync(join(project, path), 'utf8');

/** All files that git does not ignore, relative to the project's root. */
export const files = execFileSync('git', ['ls-files', '-z', '--cached', '--others', '--exclude-standard'], {
  cwd: project,
  encoding: 'utf8',
})
  .split('\0')
  .filter((path) => path !== '' && exists(path));

export function matchesIn(paths: readonly string[], pattern: RegExp): string[] {
  return paths.flatMap((path) =>
    [...readProjectFile(path).matchAll(new RegExp(pattern, 'g'))].map(([match]) => `${path}: ${match}`),
  );
}
