// Helpers that treat slashes in file names as folder separators.

import type { Crumb } from '../components/page-head.js';
import { hrefTo } from '../state/route.js';

/** Returns the breadcrumbs for a file or folder, from the root down. */
export function foldersAbove(name: string, root: string): Crumb[] {
  if (name === '') return [];
  const names = name.replace(/\/$/, '').split('/').slice(0, -1);
  const folders = names.map((each, index) => ({
    // Consecutive slashes give an empty segment.
    name: each || '/',
    href: hrefTo('files', `${names.slice(0, index + 1).join('/')}/`),
  }));
  return [{ name: root, href: hrefTo('files') }, ...folders];
}

export function lastName(name: string): string {
  return name.replace(/\/$/, '').split('/').at(-1) || name;
}

/** Returns a file's folder, which is empty or ends in a slash. */
export function folderOf(name: string): string {
  return name.slice(0, name.lastIndexOf('/') + 1);
}

/** Turns a typed path into a prefix, which is empty or ends in a slash. */
export function asFolder(path: string): string {
  return (path.endsWith('/') ? path : `${path}/`).replace(/^\/+/, '');
}

/**
 * Returns the folder that the arguments of a route name. A link has one argument, which ends in a slash. A typed address
 * may have several and lack that slash, without which the folder `a` would also match `a.txt`.
 */
export function folderAt(names: readonly string[]): string {
  return names.map((name) => (name.endsWith('/') ? name : `${name}/`)).join('');
}
