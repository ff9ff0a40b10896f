// The licenses of bundled packages. A bundle replaces the packages, so it must carry their notices.

import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { manifestOf } from '../project.js';

/** Writes the file `LICENSES` for the bundle in `directory`. `modules` are the paths of its source files. */
export function writeNotices(directory: string, modules: Iterable<string>): void {
  const packages = new Map<string, string[]>();
  for (const module of modules) {
    const root = /^\/.*\/node_modules\/(@[^/]+\/)?[^/]+/.exec(module)?.[0];
    if (root !== undefined) packages.set(root, [...(packages.get(root) ?? []), module]);
  }
  const notices = [...packages].map(([root, used]) => noticeOf(root, used));
  writeFileSync(join(directory, 'LICENSES'), notices.sort().join('\n\n'));
}

function noticeOf(root: string, modules: readonly string[]): string {
  const { name, version, license } = manifestOf(root);
  // Fonts and decoders have their own licenses, in subfolders.
  const files = readdirSync(root, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && /^(licen[sc]e|notice|copying)/i.test(entry.name))
    .map((entry) => join(entry.parentPath, entry.name))
    .filter((path) => !relative(root, path).includes('node_modules'));
  const read = (path: string) => readFileSync(path, 'utf8');
  // A package without a license file has its notices at the top of each module, or for WebAssembly in its README.
  const noticeIn = (path: string) =>
    path.endsWith('.wasm')
      ? /^## License.*/ms.exec(read(join(root, 'README.md')))![0]
      : /^(\/\/.*\n)*/.exec(read(path))![0];
  const texts = files.length > 0 ? files.map(read) : modules.map(noticeIn);
  return [`Bundled: ${name} ${version}, ${license}`, ...new Set(texts)].join('\n\n');
}
