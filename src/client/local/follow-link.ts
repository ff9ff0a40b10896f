// Resolves the symbolic links of a directory walk that follows them, and keeps that walk finite.

import { realpathSync, type Stats, statSync } from 'node:fs';
import { CairnError } from '../../base/errors.js';
import { commandLimits } from '../../base/limits/command.js';
import { unreadable } from './file-chunks.js';

export interface LinkTarget {
  readonly realPath: string;
  readonly stats: Stats;
}

/** Takes a link's path below the top of the walk. Throws `failed_precondition` if the walk must skip the link. */
export type FollowLink = (path: string) => LinkTarget;

/** For one walk, which begins at `top`. */
export function linkFollower(top: string): FollowLink {
  // Without a loop, two links in each of n directories still make 2 to the power of n paths.
  const visits = new Map<string, number>();
  return (path) => {
    const target = resolve(top, path);
    if (!target.stats.isDirectory()) return target;
    const count = visits.get(target.realPath) ?? 0;
    if (count >= commandLimits.linksToDirectoryCountMax)
      throw new CairnError('failed_precondition', `link ${path} leads to a directory that ${count} links have reached`);
    visits.set(target.realPath, count + 1);
    return target;
  };
}

/** Throws for a link that leads nowhere, or to a directory that contains one through which the walk has reached it. */
function resolve(top: string, path: string): LinkTarget {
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
