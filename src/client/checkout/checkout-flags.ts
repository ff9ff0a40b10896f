// Validates the options of a checkout that the command and the library share.

import { CairnError } from '../../base/errors.js';
import { arrayArgument, folderArgument } from '../arguments.js';
import type { CheckoutFlags } from './checkout-guard.js';

/** Returns the flags with normalized paths. `prefix` precedes the name of an option in a message. */
export function checkedFlags(flags: CheckoutFlags, prefix: '--' | ''): CheckoutFlags {
  const refuse = (option: string, why: string) => new CairnError('invalid_argument', `${prefix}${option} ${why}`);
  for (const option of ['delete', 'force'] as const)
    if (flags.update && flags[option])
      throw refuse(option, `excludes ${prefix}update, whose ${prefix}theirs gives up the local side of a conflict`);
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
