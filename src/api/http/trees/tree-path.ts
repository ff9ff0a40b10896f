// Parses the URL path of an entry in a tree.

import { CairnError } from '../../../base/errors.js';
import { decodePart } from '../v1/api-route.js';

export interface TreePath {
  /** The path segments from the tree's root; empty for the root itself. */
  readonly names: readonly string[];
  readonly endsInSlash: boolean;
}

/**
 * Parses the percent-encoded path after the tree's segment, including its leading slash. Throws `invalid_argument` for
 * bad encoding, and `not_found` for a name that no tree can contain.
 */
export function parseTreePath(text: string): TreePath {
  const names = text.split('/').slice(1);
  const endsInSlash = names.at(-1) === '';
  if (endsInSlash) names.pop();
  return { names: names.map(parseName), endsInSlash };
}

/** Decodes one path segment. */
function parseName(text: string): string {
  const name = decodePart(text);
  if (['', '.', '..'].includes(name) || /[/\0]/.test(name)) {
    throw new CairnError('not_found', `${JSON.stringify(name)} is not a valid name in a tree`);
  }
  return name;
}
