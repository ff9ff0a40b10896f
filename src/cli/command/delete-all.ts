// The rules of the commands that delete. They check all arguments before the first delete, because a wrong argument
// usually means that the user has meant another command. Deleting several versions of a name needs --yes.

import { CairnError, errorCode, withMessage } from '../../base/errors.js';
import { formatPath } from '../terminal/format.js';
import type { CommandContext } from './command-context.js';

export interface Deletion {
  /** The property that names the argument in the JSON form of an error. */
  readonly field: string;
  /** Throws if `remove` would fail. Changes nothing. */
  check(text: string): Promise<unknown>;
  /** Throws if the deletion needs a confirmation that it lacks. */
  readonly confirm?: ((text: string) => Promise<void>) | undefined;
  remove(text: string): Promise<unknown>;
}

export const nothingDeleted = 'nothing was deleted';

/** Reports each argument that fails its check, and then deletes nothing. Stops at a delete that fails nevertheless. */
export async function deleteAll(
  { fail, log, signal }: CommandContext,
  texts: readonly string[],
  { field, check, confirm, remove }: Deletion,
): Promise<void> {
  const succeeds = (text: string, work: () => Promise<unknown>) =>
    work().then(
      () => true,
      (error: unknown) => {
        if (signal.aborted) throw error;
        fail(error, { [field]: text });
        return false;
      },
    );
  // A single delete is its own check, and so needs no right to read unless it must be confirmed.
  const isAlone = texts.length === 1;
  let isValid = true;
  for (const text of texts) {
    const isChecked = await succeeds(text, async () => {
      if (!isAlone) await check(text);
      await confirm?.(text).catch(adviseYes);
    });
    isValid &&= isChecked;
  }
  if (!isValid) return isAlone ? undefined : log(nothingDeleted);
  for (const [index, text] of texts.entries()) {
    // An earlier argument, or another client, may have deleted it since the check.
    if (await succeeds(text, () => (isAlone ? remove(text) : remove(text).catch(unlessGone)))) continue;
    const done = texts.slice(0, index).map((each) => JSON.stringify(each));
    if (done.length > 0) log(`the command has stopped there, and has taken effect only for ${done.join(', ')}`);
    return;
  }
}

function adviseYes(error: unknown): never {
  if (!(error instanceof CairnError) || error.code !== 'permission_denied') throw error;
  throw withMessage(error, `cannot count the versions, so pass --yes to delete them all: ${error.message}`);
}

/** Rethrows any error but `not_found`. */
export function unlessGone(error: unknown): void {
  if (errorCode(error) !== 'not_found') throw error;
}

/** Throws `failed_precondition` for more than one version. `alternatives` are the commands that delete less. */
export function refuseSeveralVersions(name: string, versionsCount: number, alternatives: string): void {
  if (versionsCount <= 1) return;
  const message = `${formatPath(name)} has ${versionsCount} versions: pass --yes to delete them all, or use ${alternatives}. That cannot be undone`;
  throw new CairnError('failed_precondition', message);
}
