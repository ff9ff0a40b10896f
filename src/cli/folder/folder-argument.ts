// Parses the name of a stored folder.

export const folderHelp = 'stored folder, such as photos/2026; / is the top folder';

/** Returns the prefix of the folder's files. The trailing slash is optional. */
export function folderPrefix(text: string): string {
  if (text === '' || text === '/') return '';
  return text.endsWith('/') ? text : `${text}/`;
}
