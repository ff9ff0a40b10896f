// Builds the last release's command from this repository's history.

import { spawnSync } from 'node:child_process';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { run } from '../../clients/toolchains.js';
import { projectRoot } from '../runner/project-root.js';

const commits = {
  '0.11.0': '2a80872f',
} as const;

type Release = keyof typeof commits;

/** Undefined if the history is incomplete or git is missing. */
export function findRelease(release: Release): Release | undefined {
  const { status } = spawnSync('git', ['cat-file', '-e', `${commits[release]}^{tree}`], { cwd: projectRoot });
  return status === 0 ? release : undefined;
}

/** Returns the path of a release's command. The first use installs the release's own packages, which needs the registry. */
export async function compileRelease(release: Release): Promise<string> {
  const home = join(projectRoot, 'dist-test/releases', commits[release]);
  await mkdir(home, { recursive: true });
  const unpack = 'git -C "$0" archive "$1" | tar -x --exclude=test --exclude=bench';
  const install = `[ -e built ] || { ${unpack} && npm ci --prefer-offline --no-audit --no-fund && touch built; }`;
  // Several test files call this at once.
  await run('flock', [home, 'sh', '-c', install, projectRoot, commits[release]], [0], { cwd: home });
  return join(home, 'bin/cairn');
}
