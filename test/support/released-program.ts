// Compiles a released version's command from this repository's history.

import { execFileSync, spawnSync } from 'node:child_process';
import { symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { projectRoot } from './project-root.js';

const commits = { '0.1.0': '76b99b4', '0.2.0': 'b8ae4d9', '0.3.0': '40e76ac' } as const;

type Release = keyof typeof commits;

/** Undefined if the history is incomplete or git is missing. */
export function findRelease(release: Release): Release | undefined {
  const { status } = spawnSync('git', ['cat-file', '-e', `${commits[release]}^{tree}`], { cwd: projectRoot });
  return status === 0 ? release : undefined;
}

/**
 * Compiles a release in an empty directory and returns the path of its command. It uses this checkout's node_modules;
 * packages that only a release needs are dev dependencies.
 */
export async function compileRelease(release: Release, directory: string): Promise<string> {
  const paths = ['src', 'bin', 'package.json', 'tsconfig.json', 'tsconfig.build.json'];
  const archive = join(directory, 'release.tar');
  execFileSync('git', ['archive', '--output', archive, commits[release], ...paths], { cwd: projectRoot });
  execFileSync('tar', ['-xf', archive], { cwd: directory });
  await symlink(join(projectRoot, 'node_modules'), join(directory, 'node_modules'));
  // Its types were checked when it was released.
  const flags = ['-p', 'tsconfig.build.json', '--noCheck', '--declaration', 'false'];
  execFileSync('node_modules/.bin/tsc', flags, { cwd: directory, stdio: 'inherit' });
  // From 0.2.0 on the command runs from a bundle.
  if (release !== '0.1.0') execFileSync(process.execPath, ['dist/cli/bundle.js'], { cwd: directory, stdio: 'inherit' });
  return join(directory, 'bin/cairn');
}
