// The outcome of the last user action, shown until the next one.

import type { CairnError } from '../../client/browser.js';
import { Cell } from './cell.js';
import { toFailure } from './loaded.js';

export const notice: Cell<string | CairnError | undefined> = new Cell<string | CairnError | undefined>(undefined);

/** Runs a user action. On failure, displays the error and returns false. */
export async function attempt(work: () => Promise<unknown>): Promise<boolean> {
  notice.value = undefined;
  try {
    await work();
    return true;
  } catch (error) {
    notice.value = toFailure(error);
    return false;
  }
}
