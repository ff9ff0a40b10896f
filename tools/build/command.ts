// Bundles the compiled command, the library and their packages into a few files in dist/bundle/, which Node
// loads in half the time of a thousand small modules. Skipped if nothing was compiled or installed since the last run.

import { existsSync, globSync, renameSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { RolldownPluginOption } from 'rolldown';
import { compiled, project, toolsBuildInfo } from '../project.js';
import { quickStart } from './quick-start.js';

/** Packages that load their own files at run time (native code, worker modules) cannot be bundled. */
const leftAlone = /^(@napi-rs\/|bufferutil|fs-native-extensions|level|pino|piscina)/;

export interface BundleOptions {
  /** Additional entry points. */
  readonly more?: readonly string[];
  /** Those of them that are also bundled as CommonJS. */
  readonly commonJs?: readonly string[];
  readonly plugins?: RolldownPluginOption;
}

/** Replaces `directory`, which must be two levels below the package root. */
export async function bundleCommand(
  directory: string,
  { more = [], commonJs = [], plugins }: BundleOptions = {},
): Promise<void> {
  if (isCurrent(directory, more)) return;
  const { bundle } = await import('./bundle.js');
  // Build in a temporary directory, so that an interrupted build leaves no partial bundle.
  const unfinished = `${directory}-${process.pid}`;
  await bundle(unfinished, {
    modules: [join(compiled, 'cli/main.js'), ...more, ...threads()],
    commonJs,
    platform: 'node',
    external: leftAlone,
    plugins: [quickStart(), plugins],
  });
  rmSync(directory, { recursive: true, force: true });
  renameSync(unfinished, directory);
}

/** The library for Node shares the command's chunks. They are built last, because their time stands for the whole step. */
export async function bundlePackage(): Promise<void> {
  const directory = join(compiled, 'bundle');
  if (isCurrent(directory, [])) return;
  const { buildLibrary } = await import('./library.js');
  const server = 'server/embedded-server.js';
  await buildLibrary(join(compiled, 'library'), { modules: [server], external: /^(node:|@bufbuild\/|@connectrpc\/)/ });
  const libraries = ['client/client.js', 'server/refuse-bundle.js', server].map((module) => join(compiled, module));
  await bundleCommand(directory, { more: libraries, commonJs: libraries });
}

function isCurrent(directory: string, more: readonly string[]): boolean {
  const main = join(directory, 'main.js');
  // npm rewrites .package-lock.json on every install.
  const sources = [
    join(compiled, '.tsbuildinfo'),
    toolsBuildInfo,
    join(project, 'node_modules/.package-lock.json'),
    ...more,
  ];
  return existsSync(main) && sources.every((path) => !existsSync(path) || modified(main) >= modified(path));
}

/** Entry points of worker threads. Listed from src/, because dist/ may contain stale files. */
function threads(): string[] {
  const files = globSync('{cli,client,server}/**/*-worker.ts', { cwd: join(project, 'src') });
  return files.sort().map((file) => join(compiled, file.replace(/ts$/, 'js')));
}

function modified(path: string): number {
  return statSync(path).mtimeMs;
}
