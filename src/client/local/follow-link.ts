// Resolves a symbolic link for a directory walk that follows links, and keeps that walk finite.

import { realpathSync, type Stats, statSync } from 'node:fs';
import { CairnError } from '../../base/errors.js';
import { unreadable } from './file-chunks.js';

export interface LinkTarget {
  readonly realPath: string;
  readonly stats: Stats;
}

/**
 * `path` is relative to `top`, where the walk began. Throws `failed_precondition` for a link that leads nowhere, or to a
 * directory that contains one through which the walk has reached the link.
 */
export function followLink(top: string, path: string): LinkTarget {
  const names = path.split('/');
  const realPathOf = (count: number) => realpathSync.native([top, ...names.slice(0, count)].join('/'));
  try {
    const realPath = realPathOf(names.length);
    const stats = statSync(realPath);
    const inside = realPath.replace(/\/?$/, '/');
    if (!stats.isDirectory() || !names.some((_, count) => `${realPathOf(count)}/`.startsWith(inside)))
      return { realPath, stats };
  } catch (error) {
    throw unreadable(`the target of link ${path}`, error);
  }
  throw new CairnError('failed_precondition', `link ${path} forms a loop: it leads to a directory that contains it`);
}
