// Paths of URLs inside a tree: how they are spelled.

import { CairnError } from '../../../base/errors.js';

export interface TreePath {
  /** Names from the root of the tree; none for the root itself. */
  readonly names: readonly string[];
  /** The URL ends with a slash. */
  readonly endsInSlash: boolean;
}

/**
 * Reads what follows the tree's name in a URL, percent-encoded, its first slash included. `invalid_argument` when it is
 * not percent-encoded UTF-8, `not_found` for names that no tree has.
 */
export function parseTreePath(text: string): TreePath {
  const names = text.split('/').slice(1);
  const endsInSlash = names.at(-1) === '';
  if (endsInSlash) names.pop();
  return { names: names.map(parseName), endsInSlash };
}

/** One name of a URL's path, as `parseTreePath` reads it. */
export function parseName(text: string): string {
  let name: string;
  try {
    name = decodeURIComponent(text);
  } catch {
    throw new CairnError('invalid_argument', `${JSON.stringify(text)} is not percent-encoded UTF-8`);
  }
  if (['', '.', '..'].includes(name) || /[/\0]/.test(name)) {
    throw new CairnError('not_found', `no tree has a name ${JSON.stringify(name)}`);
  }
  return name;
}
