// The rules for code and schemas that Biome and buf do not have.

import { files, matchesIn, type Rules } from './rules.js';
import { findNodes, type SyntaxNode, sources, typeScript } from './source-files.js';

const clockAndRandom = ['src/base/clock.ts', 'src/base/random.ts'];
const forbidden = new Set(['Date', 'setTimeout', 'setInterval', 'randomUUID']);

export const codeRules: Rules = {
  'time and randomness come in through base/clock.ts and base/random.ts': () =>
    sources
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
      ),

  'every source file opens with a comment that says what it is': () => {
    const all = typeScript.filter(({ path }) => /^(src|tools)\//.test(path));
    return all.filter((file) => !/^(#!.*\n)?\/[/*]/.test(file.text)).map((file) => file.path);
  },

  "the libraries recognize errors with isError, which also works in a test runner's sandbox": () => {
    const paths = sources.map(({ path }) => path).filter((path) => !/^src\/(web\/|cli\/|base\/errors\.ts)/.test(path));
    return matchesIn(paths, /instanceof Error\b/);
  },

  'no literal is spread into a literal, which would hide a misspelled property from the type checker': () => {
    const isLiteralSpread = ({ type, argument }: SyntaxNode) =>
      type === 'SpreadElement' && (argument as SyntaxNode).type === 'ObjectExpression';
    return typeScript.flatMap((file) =>
      findNodes(file, /\.\.\.\{/, (node) => (isLiteralSpread(node) ? 'spread of a literal' : undefined)),
    );
  },

  'no package registry is named, so an install works wherever it is done': () => {
    const hosts = /https?:\/\/[\w.-]*(registry|npm|mirror|artifactory|nexus|pypi)[\w.-]*|\b_authToken\b|^registry\s*=/m;
    return [...files.filter((path) => path.endsWith('.npmrc')), ...matchesIn(files, hosts)];
  },

  'every schema names its Go package, without which its generator stops': () => {
    const schemas = files.filter((path) => path.endsWith('.proto'));
    const named = matchesIn(schemas, /\noption go_package = "[\w./]+(;\w+)?";/).map((found) => found.split(':')[0]);
    return schemas.filter((path) => !named.includes(path));
  },

  'the type checker is not silenced': () =>
    matchesIn(
      typeScript.map(({ path }) => path),
      /@ts-(ignore|expect-error|nocheck)/,
    ),
};

/** For `b` in `a.b`, the name `a`, or '' when `a` is no plain name; undefined where the node is no member. */
function memberOwner(node: SyntaxNode, parent: SyntaxNode | undefined): string | undefined {
  if (parent?.type !== 'MemberExpression' || parent.property !== node) return undefined;
  return String((parent.object as SyntaxNode).name ?? '');
}

/** A type's name, or the key of a property: a word that is spelled the same. */
function isOnlyAName(node: SyntaxNode, parent: SyntaxNode | undefined): boolean {
  return parent?.type === 'TSTypeReference' || parent?.type === 'TSTypeQuery' || parent?.key === node;
}
