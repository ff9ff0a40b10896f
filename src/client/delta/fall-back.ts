// A delta transfer is only an optimization. Whatever makes it fail, the plain transfer either succeeds or reports the
// real error.

import { throwIfCanceled } from '../../base/async/interruptible.js';
import { errorCode, errorReason } from '../../base/errors.js';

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

/**
 * Uploads a blob whole unless its delta has stored it. The whole upload may find space that a first edit did not. If it finds
 * none either, this throws the refusal of the edit, which explains more.
 */
export async function deltaOrWhole(
  delta: Promise<boolean | undefined>,
  uploadWhole: () => Promise<boolean>,
): Promise<boolean> {
  try {
    const existed = await delta;
    if (existed !== undefined) return existed;
  } catch (refusal) {
    if (errorReason(refusal) !== 'first_edit') throw refusal;
    return uploadWhole().catch((error: unknown) => {
      throw errorCode(error) === 'no_space' ? refusal : error;
    });
  }
  return uploadWhole();
}
