// Which code may import what. The table of modules is read from docs/internals/modules.md.

import { dirname } from 'node:path';
import { type Rules, readProjectFile } from './rules.js';
import { generated, ownImports, sources } from './source-files.js';

/** The modules that each module may import. */
const moduleTable = readModuleTable();

const fileSystemModules = ['lib/log', 'lib/leveldb', 'lib/zstd', 'store/cas', 'store/trust', 'meta', 'server', 'cli'];
const fileSystemFolders = /^src\/(base\/node|client\/(local|sync|checkout|cache))\//;
/** The metadata engines that talk to other machines. */
const isRemoteEngine = (path: string) => /^src\/meta\/(etcd|raft\/)/.test(path);
const transportErrorModules = ['api', 'client'];

const imports = [...sources, ...generated].flatMap((file) =>
  ownImports(file).map((target) => [file.path, target] as const),
);

export const importRules: Rules = {
  'every source file is in a module of the table': () =>
    [...sources, ...generated].map((file) => file.path).filter((path) => moduleOf(path) === ''),

  'a module imports only the modules listed for it': () => {
    const isAllowed = (from: string, to: string) => to === from || to === 'base' || moduleTable[from]?.includes(to);
    return imports
      .filter(([from, to]) => !isAllowed(moduleOf(from), moduleOf(to)))
      .map((pair) => pair.join(' imports '));
  },

  'the table lists only modules below the importing one': () => {
    const names = Object.keys(moduleTable);
    return names.filter((name, at) => moduleTable[name]!.some((other) => names.indexOf(other) <= at));
  },

  'files have no import cycle': () => findCycle(new Map(sources.map((file) => [file.path, ownImports(file)]))) ?? [],

  'sibling folders have no import cycle, at any depth': () => {
    const graph = new Map<string, string[]>();
    for (const pair of imports) {
      const [from, to] = pair.map((path) => dirname(path).split('/')) as [string[], string[]];
      const depth = from.findIndex((name, at) => name !== to[at]);
      if (depth < 0 || depth === to.length) continue;
      const [importer, imported] = [from, to].map((names) => names.slice(0, depth + 1).join('/')) as [string, string];
      graph.set(importer, [...new Set([...(graph.get(importer) ?? []), imported])]);
    }
    return findCycle(graph) ?? [];
  },

  'generated code is imported only by code that talks to other programs': () => {
    const violations = sources
      .filter((file) => !['api', 'client', 'lib/trace'].includes(moduleOf(file.path)) && !isRemoteEngine(file.path))
      .filter((file) => ownImports(file).some((target) => moduleOf(target) === 'gen'));
    return violations.map((file) => file.path);
  },

  'the file system is used only by modules that own files': () => {
    const violations = sources
      .filter((file) => !fileSystemModules.includes(moduleOf(file.path)) && !fileSystemFolders.test(file.path))
      .filter((file) => file.imports.some(({ specifier }) => /^(node:)?fs(\/|$)/.test(specifier)));
    return violations.map((file) => file.path);
  },

  'base runs in a browser, its node/ folder aside': () =>
    sources
      .filter((file) => moduleOf(file.path) === 'base' && !file.path.startsWith('src/base/node/'))
      .flatMap((file) => file.imports.map(({ specifier }) => `${file.path} imports ${specifier}`))
      .filter((line) => /imports (node:|[./]+\/node\/)/.test(line)),

  'only handlers, clients and remote engines know Connect errors': () => {
    const violations = sources
      .filter((file) => !transportErrorModules.includes(moduleOf(file.path)) && !isRemoteEngine(file.path))
      .filter((file) => file.imports.some(({ names }) => names.includes('ConnectError')));
    return violations.map((file) => file.path);
  },
};

function moduleOf(path: string): string {
  return Object.keys(moduleTable).find((name) => path.startsWith(`src/${name}/`)) ?? '';
}

function readModuleTable(): Readonly<Record<string, readonly string[]>> {
  const rows = [...readProjectFile('docs/internals/modules.md').matchAll(/^\| `([\w/-]+)\/` \|.*\| (.*) \|$/gm)];
  const names = rows.map(([, name]) => name!);
  return Object.fromEntries(
    rows.map(([, name, imports], at) => [
      name!,
      imports === 'all below' ? names.slice(at + 1) : imports === '–' ? [] : imports!.split(', '),
    ]),
  );
}

/** The first cycle found, from a name back to itself; undefined when there is none. */
function findCycle(graph: ReadonlyMap<string, readonly string[]>): string[] | undefined {
  const finished = new Set<string>();
  const visit = (name: string, trail: readonly string[]): string[] | undefined => {
    if (trail.includes(name)) return [...trail.slice(trail.indexOf(name)), name];
    if (finished.has(name)) return undefined;
    for (const next of graph.get(name) ?? []) {
      const cycle = visit(next, [...trail, name]);
      if (cycle !== undefined) return cycle;
    }
    finished.add(name);
    return undefined;
  };
  for (const name of graph.keys()) {
    const cycle = visit(name, []);
    if (cycle !== undefined) return cycle;
  }
  return undefined;
}
