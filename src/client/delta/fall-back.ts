// A delta transfer is only an optimization. Whatever makes it fail, the plain transfer either succeeds or reports the
// real error.

import { throwIfCanceled } from '../../base/async/interruptible.js';
import { errorCode } from '../../base/errors.js';

/** Resolves to undefined if the work fails, unless it was canceled. */
export async function orFallBack<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T | undefined> {
  try {
    return await work;
  } catch (error) {
    throwIfCanceled(signal);
    if (errorCode(error) === 'canceled') throw error;
    return undefined;
  }
}
