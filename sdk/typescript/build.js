// Builds this package's dist/ from the project's compiled client: a bundle for Node, one for browsers, and their types.
// Packages that load files at run time are dependencies. Of the others, only the code in use is bundled.

import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'rolldown';

const project = fileURLToPath(new URL('../..', import.meta.url));
const compiled = join(project, 'dist');
const output = fileURLToPath(new URL('dist', import.meta.url));
const read = (...path) => readFileSync(join(...path), 'utf8');
const manifestOf = (directory) => JSON.parse(read(directory, 'package.json'));
const dependenciesOf = (manifest) => ({ ...manifest.dependencies, ...manifest.optionalDependencies });
const manifest = manifestOf(dirname(output));

/** The package must install the versions that the project tests. */
function checkVersions() {
  const [own, tested] = [manifest, manifestOf(project)].map((each) => ({
    version: each.version,
    ...dependenciesOf(each),
  }));
  for (const [name, version] of Object.entries(own)) {
    if (version !== tested[name]) throw new Error(`sdk/typescript/package.json: "${name}" must be ${tested[name]}`);
  }
}

/** Returns the paths of the bundled modules. The output is flat, because workers are resolved relative to a chunk. */
async function bundle(platform, entries) {
  const built = await build({
    input: entries.map((entry) => join(compiled, 'client', entry)),
    platform,
    external: Object.keys(dependenciesOf(manifest)),
    output: { dir: join(output, platform), comments: false },
    logLevel: 'warn',
    // Some imports are dynamic so that the command starts faster. This package loads those modules anyway.
    checks: { ineffectiveDynamicImport: false },
  });
  return built.output.flatMap((chunk) => chunk.moduleIds ?? []);
}

/** Copies the declarations of a module and of all that they import. Returns the module's path among the copies. */
function copyTypes(module) {
  const inPackage = /.*\/node_modules\/(.*)/.exec(module)?.[1];
  const copy = join(output, 'types', inPackage ? `packages/${inPackage}` : relative(compiled, module));
  const [from, to] = [module, copy].map((path) => path.replace(/\.js$/, '.d.ts'));
  if (existsSync(to)) return copy;
  mkdirSync(dirname(to), { recursive: true });
  // The empty file ends import cycles.
  writeFileSync(to, '');
  const specifiers = /(?<=^(?:import|export) .*from ['"]|\bimport\(['"])(?<!^ *\*.*)(?!node:)[^'"]+/gm;
  const text = read(from).replace(specifiers, (name) => {
    const imported = name.startsWith('.') ? resolve(dirname(module), name) : fileURLToPath(import.meta.resolve(name));
    return `./${relative(dirname(to), copyTypes(imported))}`;
  });
  writeFileSync(to, text);
  return copy;
}

/** A package without a license file has its notices at the top of each module. */
function noticeOf(module) {
  const directory = /.*\/node_modules\/(@[^/]+\/)?[^/]+/.exec(module)?.[0];
  if (directory === undefined) return [];
  const { name, version, license } = manifestOf(directory);
  const file = ['LICENSE', 'LICENSE.md'].find((each) => existsSync(join(directory, each)));
  const text = file ? read(directory, file) : /^(\/\/.*\n)*/.exec(read(module))[0];
  return `Bundled: ${name} ${version}, ${license}\n\n${text}`;
}

checkVersions();
rmSync(output, { recursive: true, force: true });
const modules = [
  ...(await bundle('node', ['client.js', 'sync/sync-worker.js', 'checkout/entry-worker.js'])),
  ...(await bundle('browser', ['browser.js'])),
];
for (const entry of ['client.js', 'browser.js']) copyTypes(join(compiled, 'client', entry));
writeFileSync(join(output, 'LICENSES'), [read(project, 'LICENSE'), ...new Set(modules.flatMap(noticeOf))].join('\n\n'));
