// The project's own files as data, for the tests that check the repository's rules.
// TypeScript is parsed, so that a rule sees only code, not what a comment or a string says.

import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, normalize } from 'node:path';
import { parseAst } from 'vitest/node';
import { projectRoot } from './project-root.js';

/** The folders of the project. Everything else in a checkout is generated, or belongs to the developer. */
const projectFolders = [
  '.ci',
  '.github',
  'bench',
  'bin',
  'deploy',
  'docs',
  'examples',
  'proto',
  'sdk',
  'src',
  'test',
  'tools',
];

export interface SyntaxNode {
  readonly type: string;
  readonly [property: string]: unknown;
}

export interface ImportFact {
  /** As written, say `../base/digest.js` or `node:fs`. */
  readonly specifier: string;
  /** Names taken from the module; empty for a whole module or a dynamic import. */
  readonly names: readonly string[];
}

export interface SourceFile {
  /** From the project's root, with forward slashes. */
  readonly path: string;
  readonly text: string;
  readonly syntax: SyntaxNode;
  /** Static, dynamic, re-exporting and type-only imports alike. */
  readonly imports: readonly ImportFact[];
}

/** Paths of all files of the project, from its root. */
export function projectFiles(): string[] {
  const inRoot = readdirSync(projectRoot, { withFileTypes: true }).filter((entry) => entry.isFile());
  const inFolders = projectFolders.filter((folder) => existsSync(join(projectRoot, folder))).flatMap(filesBelow);
  return [...inRoot.map((entry) => entry.name), ...inFolders].sort();
}

/** Does not enter build output, which another test may be replacing. */
function filesBelow(folder: string): string[] {
  return readdirSync(join(projectRoot, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name);
    if (entry.isFile()) return [path];
    return entry.isDirectory() && entry.name !== 'dist' ? filesBelow(path) : [];
  });
}

export function readProjectFile(path: string): string {
  return readFileSync(join(projectRoot, path), 'utf8');
}

export function readSourceFile(path: string): SourceFile {
  const text = readProjectFile(path);
  let syntax: SyntaxNode | undefined;
  let imports: ImportFact[] | undefined;
  return {
    path,
    text,
    // Made when a rule asks for them: they cost far more than the text.
    get syntax() {
      syntax ??= parseAst(text, { lang: path.endsWith('x') ? 'tsx' : 'ts' }) as unknown as SyntaxNode;
      return syntax;
    },
    get imports() {
      imports ??= importsOf(this.syntax);
      return imports;
    },
  };
}

function isNode(value: unknown): value is SyntaxNode {
  return typeof value === 'object' && value !== null && typeof (value as { type?: unknown }).type === 'string';
}

/** Visits a node and all below it, parents first. When `visit` returns false, what is below the node is left out. */
export function walk(
  node: SyntaxNode,
  visit: (node: SyntaxNode, parent: SyntaxNode | undefined) => boolean | undefined,
  parent?: SyntaxNode,
): void {
  if (visit(node, parent) === false) return;
  for (const value of Object.values(node)) {
    for (const child of Array.isArray(value) ? value : [value]) if (isNode(child)) walk(child, visit, node);
  }
}

function importsOf(syntax: SyntaxNode): ImportFact[] {
  const imports: ImportFact[] = [];
  walk(syntax, (node) => {
    const source = node.source;
    if (!/^(Import|Export|TSImport)/.test(node.type) || !isNode(source)) return undefined;
    if (typeof source.value === 'string') {
      imports.push({ specifier: source.value, names: namesOf(node.specifiers) });
    }
    return undefined;
  });
  return imports;
}

function namesOf(specifiers: unknown): string[] {
  if (!Array.isArray(specifiers)) return [];
  return specifiers
    .map((specifier: SyntaxNode) => specifier.imported ?? specifier.local)
    .filter(isNode)
    .map((name) => String(name.name));
}

/** The path of the project file that a relative import names; undefined for modules of packages and of Node. */
export function importedPath(from: string, specifier: string): string | undefined {
  if (!specifier.startsWith('.')) return undefined;
  const path = normalize(join(dirname(from), specifier)).replace(/\.js$/, '.ts');
  return existsSync(join(projectRoot, path)) ? path : path.replace(/\.ts$/, '.tsx');
}
