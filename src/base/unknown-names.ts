// A call that changes data refuses a parameter that it does not know. If it ignored a misspelled condition, or one that it does not
// support, it would do more than its caller asked for.

import { CairnError } from './errors.js';

/** Throws `invalid_argument` for the first name that is not `known`. `advice` replaces the list of known names in the message. */
export function refuseUnknownNames(
  given: Iterable<string>,
  known: readonly string[],
  kind: 'a query parameter' | 'a field' | 'an option',
  advice?: string,
): void {
  for (const name of given) {
    if (known.includes(name)) continue;
    const remedy = advice ?? (known.length > 0 ? `it takes ${known.join(', ')}` : undefined);
    const message = `${name} is not ${kind} of this call${remedy === undefined ? '' : `: ${remedy}`}`;
    throw new CairnError('invalid_argument', message, { subject: { kind: 'parameter', id: name } });
  }
}

/** Keeps a caller from just repeating the deletion of a file without the name that was meant to select versions. */
export const deletesAllVersions = 'it deletes all versions: prune the file to delete old ones';
