// Parses the name of a stored folder.

import { CairnError } from '../../base/errors.js';

export const folderHelp = 'stored folder, such as photos/2026; / is the top folder';

/** Returns the prefix of the folder's files. The trailing slash is optional. */
export function folderPrefix(text: string): string {
  if (text === '' || text === '/') return '';
  return text.endsWith('/') ? text : `${text}/`;
}

/** An unset shell variable must not stand for the top folder. */
export function nonEmptyName(text: string): string {
  if (text === '') throw new CairnError('invalid_argument', 'a name must not be empty; / is the top folder');
  return text;
}
