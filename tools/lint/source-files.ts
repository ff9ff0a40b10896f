// The project's TypeScript, parsed, so that a rule sees only code, not what a comment or a string says.

import { dirname, join, normalize } from 'node:path';
import { parseAst } from 'rolldown/parseAst';
import { exists, files, readProjectFile } from './rules.js';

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

export const typeScript = files
  .filter((path) => /\.tsx?$/.test(path) && !path.startsWith('src/gen/'))
  .map(readSourceFile);
export const sources = typeScript.filter((file) => file.path.startsWith('src/'));
export const generated = files.filter((path) => path.startsWith('src/gen/')).map(readSourceFile);

/** Imports of the project's own files, resolved. */
export function ownImports(file: SourceFile): string[] {
  return file.imports.map(({ specifier }) => importedPath(file.path, specifier)).filter((path) => path !== undefined);
}

/** Every node of the file's code for which `breaks` gives a reason, as `path: reason`. All of them have one of the words. */
export function findNodes(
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
  });
  return found;
}

function readSourceFile(path: string): SourceFile {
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

/** Visits a node and all below it, parents first. */
function walk(
  node: SyntaxNode,
  visit: (node: SyntaxNode, parent: SyntaxNode | undefined) => void,
  parent?: SyntaxNode,
): void {
  visit(node, parent);
  for (const value of Object.values(node)) {
    for (const child of Array.isArray(value) ? value : [value]) if (isNode(child)) walk(child, visit, node);
  }
}

function importsOf(syntax: SyntaxNode): ImportFact[] {
  const imports: ImportFact[] = [];
  walk(syntax, (node) => {
    const source = node.source;
    if (!/^(Import|Export|TSImport)/.test(node.type) || !isNode(source)) return;
    if (typeof source.value === 'string') {
      imports.push({ specifier: source.value, names: namesOf(node.specifiers) });
    }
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
function importedPath(from: string, specifier: string): string | undefined {
  if (!specifier.startsWith('.')) return undefined;
  const path = normalize(join(dirname(from), specifier)).replace(/\.js$/, '.ts');
  return exists(path) ? path : path.replace(/\.ts$/, '.tsx');
}
