// The options of a checkout that the command and the library share, and their validation.

import { CairnError } from '../../base/errors.js';
import { arrayArgument, folderArgument } from '../arguments.js';

export interface CheckoutFlags {
  /** Do not preserve entries that the version or the last sync of the directory left out. */
  readonly deleteExcluded?: boolean | undefined;
  /** Delete entries that are not in the tree, once all of the tree has been written. */
  readonly delete?: boolean | undefined;
  /** Overwrite local changes. */
  readonly force?: boolean | undefined;
  /** `false` hashes every file, even if its attributes are unchanged since the last checkout. */
  readonly cache?: boolean | undefined;
  /** Fetch only this folder of the tree. An update defaults to the directory's folder. */
  readonly path?: string | undefined;
  /** Apply only what has changed since the directory's version, and keep the local changes. */
  readonly update?: boolean | undefined;
  /** With `update`: settles the conflicts at and below these paths of the directory for the local state. `.` is all of it. */
  readonly mine?: readonly string[] | undefined;
  /** Like `mine`, for the version's state. */
  readonly theirs?: readonly string[] | undefined;
  /** Neither use nor write the directory's base, so that it gets only the tree's entries. */
  readonly export?: boolean | undefined;
  /** Only report what would change. */
  readonly dryRun?: boolean | undefined;
}

/** Returns the flags with normalized paths. `prefix` precedes the name of an option in a message. */
export function checkedFlags(flags: CheckoutFlags, prefix: '--' | ''): CheckoutFlags {
  const refuse = (option: string, why: string) => new CairnError('invalid_argument', `${prefix}${option} ${why}`);
  for (const option of ['delete', 'force'] as const)
    if (flags.update && flags[option])
      throw refuse(option, `excludes ${prefix}update, whose ${prefix}theirs gives up the local side of a conflict`);
  if (flags.update && flags.export)
    throw refuse('export', `excludes ${prefix}update, which needs the directory's record`);
  const choices = (option: 'mine' | 'theirs') => {
    const paths = arrayArgument(flags[option] ?? [], option, (path: string) =>
      path === '.' || path === './' ? '.' : folderArgument(path, prefix + option),
    );
    if (paths.length > 0 && !flags.update) throw refuse(option, `requires ${prefix}update`);
    return paths;
  };
  const [mine, theirs] = [choices('mine'), choices('theirs')];
  if (mine.some((path) => theirs.includes(path))) throw refuse('mine', `and ${prefix}theirs have the same path`);
  const path = flags.path === undefined ? undefined : folderArgument(flags.path, `${prefix}path`);
  return { ...flags, path, mine, theirs };
}
