// The repository's rules, checked against its files. docs/internals/modules.md describes them. Each test lists the
// violations, so an empty list passes.

import { existsSync } from 'node:fs';
import { dirname, join, normalize } from 'node:path';
import { describe, expect, it } from 'vitest';
import { isNightly, tierOf } from './ci/tiers.js';
import { listedEntries } from './support/data-entries.js';
import { projectRoot } from './support/project-root.js';
import { parseFrozenNames, retiredWordFinder } from './support/retired-words.js';
import {
  importedPath,
  projectFiles,
  readProjectFile,
  readSourceFile,
  type SourceFile,
  type SyntaxNode,
  walk,
} from './support/source-tree.js';

/** The modules that each module may import. */
const moduleTable = readModuleTable();

const fileSystemModules = ['lib/log', 'lib/leveldb', 'lib/zstd', 'store/cas', 'store/trust', 'meta', 'server', 'cli'];
const fileSystemFolders = /^src\/(base\/node|client\/(local|sync|checkout))\//;
/** The metadata engines that talk to other machines. */
const isRemoteEngine = (path: string) => /^src\/meta\/(etcd|raft\/|session-manager)/.test(path);
const transportErrorModules = ['api', 'client'];
const clockAndRandom = ['src/base/clock.ts', 'src/base/random.ts'];
/** Folders of test/ whose tests follow a theme instead of one source file. */
const themedTestFolders = [
  'bench',
  'ci',
  'clients',
  'conformance',
  'e2e',
  'fault',
  'fuzz',
  'operator',
  'server',
  'sim',
  'support',
];
/** Tests of a whole module, or of several implementations against the same vectors. */
const moduleWideTests = [
  'test/api/rpc/buf-curl.system.test.ts',
  'test/api/rpc/grpc-web.integration.test.ts',
  'test/base/limits.unit.test.ts',
  'test/lib/blake3/vectors.system.test.ts',
  'test/lib/blake3/vectors.unit.test.ts',
  'test/lib/raft/traps.unit.test.ts',
];

const files = projectFiles();
const typeScript = files.filter((path) => /\.tsx?$/.test(path) && !path.startsWith('src/gen/')).map(readSourceFile);
const sources = typeScript.filter((file) => file.path.startsWith('src/'));
const generated = files.filter((path) => path.startsWith('src/gen/')).map(readSourceFile);
const markdown = files.filter((path) => path.endsWith('.md'));

function moduleOf(path: string): string {
  return Object.keys(moduleTable).find((name) => path.startsWith(`src/${name}/`)) ?? '';
}

/** Imports of the project's own files, resolved. */
function ownImports(file: SourceFile): string[] {
  return file.imports.map(({ specifier }) => importedPath(file.path, specifier)).filter((path) => path !== undefined);
}

/** Every node of the file's code for which `breaks` gives a reason, as `path: reason`. All of them have one of the words. */
function findNodes(
  file: SourceFile,
  words: RegExp,
  breaks: (node: SyntaxNode, parent?: SyntaxNode) => string | undefined,
): string[] {
  const found: string[] = [];
  const withoutComments = file.text.replace(/^ *(\/\/.*|\* .*|\/\*.*\*\/)$/gm, '');
  if (!words.test(withoutComments)) return found;
  walk(file.syntax, (node, parent) => {
    const reason = breaks(node, parent);
    if (reason !== undefined) found.push(`${file.path}: ${reason}`);
    return undefined;
  });
  return found;
}

function matchesIn(paths: readonly string[], pattern: RegExp): string[] {
  return paths.flatMap((path) =>
    [...readProjectFile(path).matchAll(new RegExp(pattern, 'g'))].map(([match]) => `${path}: ${match}`),
  );
}

describe('modules', () => {
  const imports = [...sources, ...generated].flatMap((file) =>
    ownImports(file).map((target) => [file.path, target] as const),
  );

  it('every source file is in a module of the table', () => {
    expect([...sources, ...generated].map((file) => file.path).filter((path) => moduleOf(path) === '')).toEqual([]);
  });

  it('a module imports only the modules listed for it', () => {
    const isAllowed = (from: string, to: string) => to === from || to === 'base' || moduleTable[from]?.includes(to);
    expect(imports.filter(([from, to]) => !isAllowed(moduleOf(from), moduleOf(to)))).toEqual([]);
  });

  it('the table lists only modules below the importing one', () => {
    const names = Object.keys(moduleTable);
    expect(names.filter((name, at) => moduleTable[name]!.some((other) => names.indexOf(other) <= at))).toEqual([]);
  });

  it('files have no import cycle', () => {
    expect(findCycle(new Map(sources.map((file) => [file.path, ownImports(file)])))).toBeUndefined();
  });

  it('sibling folders have no import cycle, at any depth', () => {
    const graph = new Map<string, string[]>();
    for (const pair of imports) {
      const [from, to] = pair.map((path) => dirname(path).split('/')) as [string[], string[]];
      const depth = from.findIndex((name, at) => name !== to[at]);
      if (depth < 0 || depth === to.length) continue;
      const [importer, imported] = [from, to].map((names) => names.slice(0, depth + 1).join('/')) as [string, string];
      graph.set(importer, [...new Set([...(graph.get(importer) ?? []), imported])]);
    }
    expect(findCycle(graph)).toBeUndefined();
  });

  it('generated code is imported only by code that talks to other programs', () => {
    const violations = sources
      .filter((file) => !['api', 'client', 'lib/trace'].includes(moduleOf(file.path)) && !isRemoteEngine(file.path))
      .filter((file) => ownImports(file).some((target) => moduleOf(target) === 'gen'));
    expect(violations.map((file) => file.path)).toEqual([]);
  });

  it('the file system is used only by modules that own files', () => {
    const violations = sources
      .filter((file) => !fileSystemModules.includes(moduleOf(file.path)) && !fileSystemFolders.test(file.path))
      .filter((file) => file.imports.some(({ specifier }) => /^(node:)?fs(\/|$)/.test(specifier)));
    expect(violations.map((file) => file.path)).toEqual([]);
  });

  it('base runs in a browser, its node/ folder aside', () => {
    const bound = sources
      .filter((file) => moduleOf(file.path) === 'base' && !file.path.startsWith('src/base/node/'))
      .flatMap((file) => file.imports.map(({ specifier }) => `${file.path} imports ${specifier}`))
      .filter((line) => /imports (node:|[./]+\/node\/)/.test(line));
    expect(bound).toEqual([]);
  });

  it('only handlers, clients and remote engines know Connect errors', () => {
    const violations = sources
      .filter((file) => !transportErrorModules.includes(moduleOf(file.path)) && !isRemoteEngine(file.path))
      .filter((file) => file.imports.some(({ names }) => names.includes('ConnectError')));
    expect(violations.map((file) => file.path)).toEqual([]);
  });
});

describe('time and randomness', () => {
  const forbidden = new Set(['Date', 'setTimeout', 'setInterval', 'randomUUID']);

  it('come in through base/clock.ts and base/random.ts', () => {
    const uses = sources
      .filter((file) => !clockAndRandom.includes(file.path))
      .flatMap((file) =>
        findNodes(file, /\b(Date|set(Timeout|Interval)|randomUUID|random)\b/, (node, parent) => {
          if (node.type !== 'Identifier') return undefined;
          const name = String(node.name);
          const owner = memberOwner(node, parent);
          if (owner === 'Math' && name === 'random') return 'Math.random';
          if (!forbidden.has(name) || isOnlyAName(node, parent)) return undefined;
          // `stream.setTimeout` and the like are methods of other things; `globalThis.setTimeout` is the clock.
          return owner === undefined || owner === 'globalThis' || name === 'randomUUID' ? name : undefined;
        }),
      );
    expect(uses).toEqual([]);
  });
});

describe('files', () => {
  it('every source file opens with a comment that says what it is', () => {
    const all = typeScript.filter(({ path }) => /^(src|tools)\//.test(path));
    expect(all.filter((file) => !/^(#!.*\n)?\/[/*]/.test(file.text)).map((file) => file.path)).toEqual([]);
  });

  it('nothing is exported by default', () => {
    const exported = typeScript
      .filter((file) => !file.path.endsWith('vitest.config.ts'))
      .flatMap((file) =>
        findNodes(file, /\bdefault\b/, (node) => {
          const name = node.type === 'ExportSpecifier' ? (node.exported as SyntaxNode).name : undefined;
          return node.type === 'ExportDefaultDeclaration' || name === 'default' ? 'default export' : undefined;
        }),
      );
    expect(exported).toEqual([]);
  });

  it('the type checker is not silenced', () => {
    const escapes = typeScript.flatMap((file) =>
      findNodes(file, /\bany\b/, (node) => (node.type === 'TSAnyKeyword' ? 'any' : undefined)),
    );
    const paths = typeScript.map((file) => file.path);
    expect([...escapes, ...matchesIn(paths, /@ts-(ignore|expect-error|nocheck)/)]).toEqual([]);
  });

  it("the libraries recognize errors with isError, which also works in a test runner's sandbox", () => {
    const paths = sources.map(({ path }) => path).filter((path) => !/^src\/(web\/|cli\/|base\/errors\.ts)/.test(path));
    expect(matchesIn(paths, /instanceof Error\b/)).toEqual([]);
  });

  // V8 allocates such a function in the old generation, where it keeps all that it captures until a full collection.
  it('code that runs for each request assigns no function literal to a property', () => {
    const forEachRequest =
      /^src\/(api\/(flow|gateway|http|rpc)|base|lib\/(http2|log)|names\/(cache-key|file)|store\/\w+\/(files|read|writes?))\//;
    const isAssignment = ({ type, left, right }: SyntaxNode) =>
      type === 'AssignmentExpression' &&
      (left as SyntaxNode).type === 'MemberExpression' &&
      (right as SyntaxNode).type.endsWith('FunctionExpression');
    const assignments = sources
      .filter(({ path }) => forEachRequest.test(path))
      .flatMap((file) => findNodes(file, /=>/, (node) => (isAssignment(node) ? 'assigned function' : undefined)));
    expect(assignments).toEqual([]);
  });

  it('no literal is spread into a literal, which would hide a misspelled property from the type checker', () => {
    const isLiteralSpread = ({ type, argument }: SyntaxNode) =>
      type === 'SpreadElement' && (argument as SyntaxNode).type === 'ObjectExpression';
    const spreads = typeScript.flatMap((file) =>
      findNodes(file, /\.\.\.\{/, (node) => (isLiteralSpread(node) ? 'spread of a literal' : undefined)),
    );
    expect(spreads).toEqual([]);
  });

  it('every test mirrors a source file or is in a themed folder', () => {
    const strays = typeScript
      .map((file) => file.path)
      .filter(
        (path) =>
          /^test\/.*\.test\.ts$/.test(path) &&
          path !== 'test/tidy.integration.test.ts' &&
          !moduleWideTests.includes(path),
      )
      .filter((path) => !themedTestFolders.includes(path.split('/')[1]!))
      .filter((path) => !existsSync(join(projectRoot, mirrored(path))));
    expect(strays).toEqual([]);
  });

  it('every test file has its tier in its name', () => {
    const tests = typeScript.filter(
      ({ path, text }) =>
        /\.(test|spec)\.tsx?$/.test(path) || /^(describe|describeWith|it|itRandom|test)[.(]/m.test(text),
    );
    const hasTier = (path: string) =>
      path.startsWith('test/') && tierOf(path) !== undefined && path.includes('.nightly.') === isNightly(path);
    const rule = 'a name ends in .unit, .integration, [.nightly].system or [.nightly].multi-server, and then .test.ts';
    const paths = tests.map(({ path }) => path).filter((path) => !hasTier(path) && !path.startsWith('examples/'));
    expect(paths, rule).toEqual([]);
  });

  it('no package registry is named, so an install works wherever it is done', () => {
    const hosts = /https?:\/\/[\w.-]*(registry|npm|mirror|artifactory|nexus|pypi)[\w.-]*|\b_authToken\b|^registry\s*=/m;
    expect([...files.filter((path) => path.endsWith('.npmrc')), ...matchesIn(files, hosts)]).toEqual([]);
  });

  it('every schema names its Go package, without which its generator stops', () => {
    const schemas = files.filter((path) => path.endsWith('.proto'));
    const named = matchesIn(schemas, /\noption go_package = "[\w./]+(;\w+)?";/).map((found) => found.split(':')[0]);
    expect(schemas.filter((path) => !named.includes(path))).toEqual([]);
  });

  it('relative links in Markdown resolve', () => {
    expect(markdown.flatMap(deadLinks)).toEqual([]);
  });

  // released.system.test.ts checks the other direction, on real directories.
  it('the manual lists no entry of the data directory that the code does not name', () => {
    const names = listedEntries.map((path) => path.replace('log/.', ''));
    expect(names).toContain('table.clean');
    expect(names.filter((name) => !sources.some(({ text }) => text.includes(`'${name}'`)))).toEqual([]);
  });

  it('the manual names earlier releases only in the upgrade and format pages', () => {
    const [, ...earlier] = readProjectFile('CHANGELOG.md').match(/(?<=^## )\d+\.\d+/gm)!;
    const minor = `(${earlier.join('|').replaceAll('.', '\\.')})`;
    // Without its last number, a release differs from a figure only by the word before it.
    const release = new RegExp(`(?<![\\d.])${minor}\\.0\\b|(Cairn|[Rr]elease|[Vv]ersion|clients of)\\s${minor}\\b`);
    const exempt = ['docs/operating/upgrade.md', 'docs/reference/formats.md'];
    const pages = markdown.filter((path) => path.startsWith('docs/') && !exempt.includes(path));
    expect(matchesIn(pages, release)).toEqual([]);
  });
});

describe('vocabulary', () => {
  const frozen = parseFrozenNames(readProjectFile('test/frozen-names.txt'));
  const protos = files.filter((path) => path.startsWith('proto/')).map(readProjectFile);
  const find = retiredWordFinder(frozen, protos.join('\n'));
  const exempt =
    /^(src\/gen\/|test\/(released-protos\/|frozen-names|support\/retired-words)|package-lock|LICENSE)|\.(gz|png)$/;

  it('no file uses a retired word', () => {
    const found = files
      .filter((path) => !exempt.test(path))
      .flatMap((path) =>
        find(path, readProjectFile(path)).map(
          ({ line, word, instead }) => `${path}:${line}: "${word}"; write ${instead}`,
        ),
      );
    expect(found).toEqual([]);
  });
});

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

/** For `b` in `a.b`, the name `a`, or '' when `a` is no plain name; undefined where the node is no member. */
function memberOwner(node: SyntaxNode, parent: SyntaxNode | undefined): string | undefined {
  if (parent?.type !== 'MemberExpression' || parent.property !== node) return undefined;
  return String((parent.object as SyntaxNode).name ?? '');
}

/** A type's name, or the key of a property: a word that is spelled the same. */
function isOnlyAName(node: SyntaxNode, parent: SyntaxNode | undefined): boolean {
  return parent?.type === 'TSTypeReference' || parent?.type === 'TSTypeQuery' || parent?.key === node;
}

/** `test/meta/x.unit.test.ts` and `test/meta/x.aspect.unit.test.ts` belong to `src/meta/x.ts`. `test/tools/` mirrors `tools/`. */
function mirrored(testPath: string): string {
  return testPath
    .replace(/^test\//, testPath.startsWith('test/tools/') ? '' : 'src/')
    .replace(/(\.(?!nightly)[\w-]+)?(\.nightly)?\.[\w-]+\.test\.ts$/, '.ts');
}

function deadLinks(path: string): string[] {
  const prose = readProjectFile(path)
    .replace(/^```[\s\S]*?^```/gm, '')
    .replace(/`[^`\n]*`/g, '');
  return [...prose.matchAll(/\]\(([^)\s]+)\)/g)]
    .map(([, target]) => target!)
    .filter((target) => !/^[a-z]+:/.test(target))
    .filter((target) => !leadsSomewhere(path, target))
    .map((target) => `${path}: ${target}`);
}

function leadsSomewhere(from: string, target: string): boolean {
  const [file, anchor] = target.split('#') as [string, string | undefined];
  const path = file === '' ? from : normalize(join(dirname(from), file));
  if (!existsSync(join(projectRoot, path))) return false;
  return anchor === undefined || anchorsOf(readProjectFile(path)).includes(anchor);
}

/** Anchors as code hosts make them: lower case, punctuation dropped, spaces to hyphens. */
function anchorsOf(text: string): string[] {
  return [...text.matchAll(/^#+ +(.*)$/gm)].map(([, heading]) =>
    heading!
      .toLowerCase()
      .replace(/[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-'),
  );
}
