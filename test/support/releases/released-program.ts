// Compiles a released version's command from this repository's history.

import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, symlinkSync } from 'node:fs';
import { mkdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { projectRoot } from '../runner/project-root.js';

const commits = {
  '0.1.0': '76b99b4',
  '0.2.0': 'b8ae4d9',
  '0.3.0': '40e76ac',
  '0.4.0': '91dedee8',
  '0.5.0': '505b990a',
  '0.6.0': 'e5c0f1b0',
  '0.7.0': '16cff510',
  '0.8.0': 'fa3d08ae',
  '0.9.0': '2eb8fde4',
  '0.10.0': '1a7bd455',
  '0.11.0': '2a80872f',
} as const;

type Release = keyof typeof commits;

/** Undefined if the history is incomplete or git is missing. */
export function findRelease(release: Release): Release | undefined {
  const { status } = spawnSync('git', ['cat-file', '-e', `${commits[release]}^{tree}`], { cwd: projectRoot });
  return status === 0 ? release : undefined;
}

/**
 * Returns the path of a release's command, which is compiled on first use. It uses this checkout's node_modules;
 * packages that only a release needs are dev dependencies, as `@fastify/busboy` is for 0.1.0.
 */
export async function compileRelease(release: Release): Promise<string> {
  const home = join(projectRoot, 'dist-test/releases', commits[release]);
  if (!existsSync(home)) {
    const unfinished = `${home}-${process.pid}`;
    await mkdir(unfinished, { recursive: true });
    compileIn(unfinished, release);
    // Another test process may have been faster.
    await rename(unfinished, home).catch(() => rm(unfinished, { recursive: true }));
  }
  return join(home, 'bin/cairn');
}

function compileIn(cwd: string, release: Release): void {
  const hasTools = !['0.1.0', '0.2.0', '0.3.0', '0.4.0'].includes(release);
  const paths = ['src', 'bin', 'package.json', 'tsconfig.json', 'tsconfig.build.json', ...(hasTools ? ['tools'] : [])];
  const archive = join(cwd, 'release.tar');
  execFileSync('git', ['archive', '--output', archive, commits[release], ...paths], { cwd: projectRoot });
  execFileSync('tar', ['-xf', archive], { cwd });
  // Its types were checked when it was released.
  const flags = ['-p', 'tsconfig.build.json', '--noCheck', '--declaration', 'false', '--sourceMap', 'false'];
  const tsc = join(projectRoot, 'node_modules/.bin/tsc');
  execFileSync(tsc, flags, { cwd, stdio: 'inherit' });
  if (hasTools) execFileSync(tsc, ['-p', 'tools'], { cwd, stdio: 'inherit' });
  if (release === '0.1.0') return;
  // The bundler looks there for the licenses of some packages.
  if (hasTools) symlinkSync(join(projectRoot, 'node_modules'), join(cwd, 'node_modules'));
  // From 0.2.0 on the command runs from a bundle. The release's whole build step would also bundle its library.
  const bundler = hasTools ? './dist-tools/build/command.js' : './dist/cli/bundle.js';
  const bundle = `import('${bundler}').then(({ bundleCommand }) => bundleCommand('dist/bundle'))`;
  execFileSync(process.execPath, ['--eval', bundle], { cwd, stdio: 'inherit' });
}
