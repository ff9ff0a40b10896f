// Folders, as the slashes in names make them.

import type { Crumb } from '../components/page-head.js';
import { hrefTo } from '../state/route.js';

/** The folders on the way to a file or a folder, from the top down. */
export function foldersAbove(name: string, root: string): Crumb[] {
  if (name === '') return [];
  const names = name.replace(/\/$/, '').split('/').slice(0, -1);
  const folders = names.map((each, index) => ({
    // Two slashes may follow each other.
    name: each || '/',
    href: hrefTo('files', `${names.slice(0, index + 1).join('/')}/`),
  }));
  return [{ name: root, href: hrefTo('files') }, ...folders];
}

export function lastName(name: string): string {
  return name.replace(/\/$/, '').split('/').at(-1) || name;
}

/** Where a file lies: empty, or with a slash at its end. */
export function folderOf(name: string): string {
  return name.slice(0, name.lastIndexOf('/') + 1);
}
