// The release archive: the npm package, the packages that it loads at run time, and Node. The layout is that of an
// installed package, so workers and add-ons load in the same way, and `npm install` accepts the unpacked folder.

import { createHash } from 'node:crypto';
import { createWriteStream, existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { createGzip } from 'node:zlib';
import { pack } from 'tar-stream';
import { manifestOf, project } from '../project.js';
import { type NodeRuntime, platform } from './node-runtime.js';

/** What the manual refers to, besides the files of the npm package. */
const extras = [
  'CONTRIBUTING.md',
  'buf.yaml',
  'bench/README.md',
  'bench/RESULTS.md',
  'bench/comparison.svg',
  'examples',
  'sdk/checkout-cases.json',
  'sdk/go',
  'sdk/python',
  'sdk/typescript/README.md',
];

/** Nested packages, hidden files, caches, source maps, add-ons for another runtime, and the sources of add-ons. */
const unusedName = /^(node_modules|__pycache__|\..*|.*\.(map|bare|cc?|h))$/;

/**
 * Makes `bin/cairn` a shell script too: the shell starts Node on the same file, for which the second line is a string and
 * a comment. npm installs the folder without `runtime/`.
 */
const shellHeader = `#!/bin/sh
':' //; node="$(dirname "$(readlink -f "$0")")/../runtime/node"; [ -e "$node" ] || node=node; exec "$node" "$0" "$@"`;

/** Writes the archive and its checksum, in the format of `sha256sum`, to `directory`. Returns the archive's path. */
export async function writeArchive(directory: string, runtime: NodeRuntime): Promise<string> {
  const folder = `cairn-${manifestOf(project).version}-${platform}`;
  const path = join(directory, `${folder}.tar.gz`);
  const tar = pack();
  const folders = new Set(['.']);
  const addFolder = (name: string) => {
    if (folders.has(name)) return;
    folders.add(name);
    addFolder(dirname(name));
    tar.entry({ name: `${name}/`, type: 'directory', mode: 0o755 });
  };
  for (const [name, source] of sourcesOf(runtime)) {
    addFolder(join(folder, dirname(name)));
    const mode = statSync(source).mode & 0o100 ? 0o755 : 0o644;
    tar.entry({ name: join(folder, name), mode }, contentOf(name, source));
  }
  tar.finalize();
  await mkdir(directory, { recursive: true });
  const unfinished = `${path}.part`;
  try {
    await pipeline(tar, createGzip(), createWriteStream(unfinished));
    await rename(unfinished, path);
  } finally {
    await rm(unfinished, { force: true });
  }
  const checksum = createHash('sha256')
    .update(await readFile(path))
    .digest('hex');
  await writeFile(`${path}.sha256`, `${checksum}  ${basename(path)}\n`);
  return path;
}

/** The path of each file in the archive, and on this machine. */
function sourcesOf({ binary, license }: NodeRuntime): Map<string, string> {
  const paths = ['package.json', ...manifestOf(project).files, ...extras, ...runtimePackages()].flatMap(filesAt);
  return new Map(paths.map((path) => [path, join(project, path)]))
    .set('runtime/node', binary)
    .set('runtime/LICENSE', license);
}

function contentOf(name: string, source: string): Buffer | string {
  if (name === 'bin/cairn') return readFileSync(source, 'utf8').replace(/^#!.*/, () => shellHeader);
  if (name !== 'package.json') return readFileSync(source);
  // npm would run the build, whose sources are not in the archive.
  return `${JSON.stringify({ ...manifestOf(project), scripts: undefined, devDependencies: undefined }, null, 2)}\n`;
}

/** The lock file also lists the optional add-ons of other platforms, which npm has not installed. */
function runtimePackages(): string[] {
  const { packages } = JSON.parse(readFileSync(join(project, 'package-lock.json'), 'utf8')) as {
    packages: Record<string, { dev?: boolean; optional?: boolean }>;
  };
  return Object.entries(packages)
    .filter(([path, { dev, optional }]) => path !== '' && !dev && (!optional || existsSync(join(project, path))))
    .map(([path]) => path);
}

function filesAt(path: string): string[] {
  if (statSync(join(project, path)).isFile()) return [path];
  return readdirSync(join(project, path))
    .filter((name) => (basename(path) === 'prebuilds' ? isThisPlatform(name) : !unusedName.test(name)))
    .flatMap((name) => filesAt(join(path, name)));
}

/** For a folder such as `linux-x64` or `darwin-x64+arm64`. */
function isThisPlatform(folder: string): boolean {
  const [system, ...processors] = folder.split(/[-+]/);
  return system === process.platform && processors.includes(process.arch);
}
