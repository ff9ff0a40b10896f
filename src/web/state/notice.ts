// A line that tells what was done, or why not, until the next one.

import type { CairnError } from '../../client/browser.js';
import { Cell } from './cell.js';
import { toFailure } from './loaded.js';

export const notice: Cell<string | CairnError | undefined> = new Cell<string | CairnError | undefined>(undefined);

/** Does something that a button is for. A failure is shown, and false returned. */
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
