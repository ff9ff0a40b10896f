// Toolchains of other languages, and builds of the client programs in this directory.

import { type ExecFileOptions, execFile, spawnSync } from 'node:child_process';
import { mkdir, readFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { delimiter, join } from 'node:path';
import { projectRoot } from '../support/runner/project-root.js';
import { readProjectFile } from '../support/runner/source-tree.js';

export const clientsDirectory = join(projectRoot, 'test/clients');
/** The directory for all build outputs. */
export const madeDirectory = join(projectRoot, 'dist-test-clients');

/** The Python from which `pythonProgram` makes its environments by default. */
export const pythonCommand = `python${readProjectFile('.python-version').trim()}`;

/** The program's path, if it is installed. */
export function installed(program: string): string | undefined {
  return spawnSync('sh', ['-c', 'command -v "$0"', program], { stdio: 'ignore' }).status === 0 ? program : undefined;
}

export interface Ran {
  readonly stdout: string;
  readonly stderr: string;
}

/** Throws with the program's output unless it exits with one of these codes. */
export async function run(
  program: string,
  args: readonly string[],
  codes: readonly number[] = [0],
  where: Pick<ExecFileOptions, 'cwd' | 'env'> = {},
): Promise<Ran> {
  const options = { maxBuffer: 2 ** 28, ...where };
  if (program === 'npm' || args.some((arg) => /npm (ci|install)/.test(arg))) {
    options.env = { ...(where.env ?? process.env), NODE_EXTRA_CA_CERTS: process.env.NPM_EXTRA_CA_CERTS || undefined };
  }
  return new Promise((resolve, reject) => {
    execFile(program, args, options, (error, stdout, stderr) => {
      if (codes.includes(Number(error?.code ?? 0))) resolve({ stdout, stderr });
      else reject(new Error(`${program} ${args.join(' ')}\n${stdout}\n${stderr}`, { cause: error }));
    });
  });
}

/** Compiles a package of the local Go module or of a dependency. Returns the program's path. */
export async function goProgram(name: string, goPackage: string): Promise<string> {
  const path = join(madeDirectory, name);
  await run('go', ['build', '-C', join(clientsDirectory, 'go'), '-o', path, goPackage]);
  return path;
}

/** Fetches the dependencies of the folder's pom.xml. Returns the paths of their jars. */
export async function mavenJars(folder: string): Promise<string[]> {
  const [pom, list] = [join(clientsDirectory, folder, 'pom.xml'), join(madeDirectory, `${folder}.classpath`)];
  const goal = 'org.apache.maven.plugins:maven-dependency-plugin:3.11.0:build-classpath';
  await run('mvn', ['--quiet', '--batch-mode', '--file', pom, goal, `-Dmdep.outputFile=${list}`]);
  return (await readFile(list, 'utf8')).split(delimiter);
}

/** Installs the build tools from npm. Returns the directory of their packages. */
export async function npmTools(): Promise<string> {
  const directory = join(madeDirectory, 'tools');
  await mkdir(directory, { recursive: true });
  const install = 'cp "$1" "$0" && npm install --prefix "$0" --ignore-scripts --no-audit --no-fund';
  // Several test files call this at once.
  await run('flock', [directory, 'sh', '-c', install, directory, join(clientsDirectory, 'tools/package.json')]);
  return join(directory, 'node_modules');
}

/** Compiles the Rust client and returns its path. Its dependencies take minutes to build, so checkouts share them. */
export async function rustProgram(): Promise<string> {
  const target = join(process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache'), 'cairn-test-clients/rust');
  const manifest = join(clientsDirectory, 'rust/Cargo.toml');
  await run('cargo', ['build', '--locked', '--manifest-path', manifest, '--target-dir', target]);
  return join(target, 'debug/grpc-call');
}

/** Returns a Python that has the packages of the folder's requirements.txt. That of `python` also has the project's SDK. */
export async function pythonProgram(folder: 'python' | 'data-tools' = 'python', version = ''): Promise<string> {
  return (await run(join(clientsDirectory, 'make-python'), [folder, version])).stdout.trim();
}
