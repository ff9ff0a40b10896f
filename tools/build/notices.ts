// What a bundle declares about its packages. It replaces them, so it must carry their licenses, and list them for audits.

import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { manifestOf, project } from '../project.js';
import { writeSbom } from './sbom.js';

/** Packages that are published without their license, and a package that has the same one. */
const licenseSources: Readonly<Record<string, string>> = {
  '@aws-sdk/credential-provider-http': '@aws-sdk/core',
  '@aws-sdk/credential-provider-login': '@aws-sdk/core',
  '@aws-sdk/nested-clients': '@aws-sdk/core',
  '@tus/utils': '@tus/server',
};

/** The terms of a license disclaim warranty. Its mere name, or an unrelated comment, does not. */
const hasTerms = (text: string) => /warrant/i.test(text);
const read = (path: string) => readFileSync(path, 'utf8');

/**
 * Writes `LICENSES` and the SBOM for the bundle in `directory`. `modules` are the paths of its source files. Throws if
 * a package has no license text.
 */
export function writeNotices(directory: string, modules: Iterable<string>): void {
  const packages = new Map<string, string[]>();
  for (const module of modules) {
    const root = /^\/.*\/node_modules\/(@[^/]+\/)?[^/]+/.exec(module)?.[0];
    if (root !== undefined) packages.set(root, [...(packages.get(root) ?? []), module]);
  }
  const notices = [...packages].map(([root, used]) => noticeOf(root, used));
  const embedded = [...packages].flatMap(([root]) => (manifestOf(root).name === 'pdfjs-dist' ? [coreJsIn(root)] : []));
  notices.push(...embedded.map(({ notice }) => notice));
  writeFileSync(join(directory, 'LICENSES'), notices.sort().join('\n\n'));
  writeSbom(directory, [...[...packages.keys()].map(manifestOf), ...embedded]);
}

/** The legacy build of PDF.js contains core-js, without its license. */
function coreJsIn(root: string) {
  const [, version, copyright] = /version: '([\d.]+)',\s+mode: .*\s+copyright: '(.*)'/.exec(
    read(join(root, 'legacy/build/pdf.mjs')),
  )!;
  const [terms] = /^Permission is hereby granted.*/ms.exec(read(join(project, 'node_modules/commander/LICENSE')))!;
  const notice = `Bundled: core-js ${version}, MIT\n\n${copyright}\n\n${terms}`;
  return { name: 'core-js', version: version!, license: 'MIT', notice };
}

function noticeOf(root: string, modules: readonly string[]): string {
  const { name, version, license, dependencies = {} } = manifestOf(root);
  if (Object.keys(dependencies).length > 0 && modules.some((path) => /\.min\.[cm]?js$/.test(path))) {
    throw new Error(`the minified entry of ${name} may contain its dependencies: import another entry`);
  }
  const source = licenseSources[name];
  // Fonts and decoders have their own licenses, in subfolders.
  const files = textsIn(source ? join(project, 'node_modules', source) : root, /^(licen[sc]e|notice|copying)/i);
  const texts = files.length > 0 ? files : embeddedNotices(root, modules);
  if (!texts.some(hasTerms)) {
    throw new Error(`${name} ${version} has no license text: name its source in tools/build/notices.ts`);
  }
  return [`Bundled: ${name} ${version}, ${license}`, ...new Set(texts)].join('\n\n');
}

/** A package without a license file may have the text in its README, or at the top of each module. */
function embeddedNotices(root: string, modules: readonly string[]): string[] {
  const sections = textsIn(root, /^readme/i).map((text) => /^#+ licen[sc]e.*/ims.exec(text)?.[0] ?? '');
  const headers = modules.map((path) => /^(\/\/.*\n)*/.exec(read(path))![0]);
  return [...sections, ...headers].filter(hasTerms);
}

function textsIn(root: string, fileName: RegExp): string[] {
  return globSync('**', { cwd: root, withFileTypes: true, exclude: ['**/node_modules'] })
    .filter((entry) => entry.isFile() && fileName.test(entry.name))
    .map((entry) => join(entry.parentPath, entry.name))
    .sort()
    .map(read);
}
