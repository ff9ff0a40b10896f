// Resolves an ambiguity of the groups whose default command is `ls [name]`: in `cairn trees list`, the last word is either the
// alias of `ls` or a name. Releases up to 0.5.0 took it for a name, so an existing one takes precedence.

import type { Command } from 'commander';
import { errorCode } from '../../base/errors.js';

/** Yields what the `ls` of `group` should print. `list` returns the items of one name, or without a name all items. */
export async function* defaultListing<T>(
  group: Pick<Command, 'args'>,
  name: string | undefined,
  list: (name: string | undefined) => AsyncIterable<T>,
): AsyncGenerator<T> {
  const isName = name === undefined && group.args[0] === 'list' && (await hasItems(list('list')));
  yield* list(isName ? 'list' : name);
}

async function hasItems(items: AsyncIterable<unknown>): Promise<boolean> {
  try {
    for await (const _ of items) return true;
  } catch (error) {
    if (errorCode(error) !== 'not_found' && errorCode(error) !== 'permission_denied') throw error;
  }
  return false;
}
