// Reports a full store as FAILED_PRECONDITION. The API prescribes RESOURCE_EXHAUSTED, but Bazel retries that five times
// over three seconds while the action waits. After a permanent error it warns and continues.

import { CairnError, errorCode, errorReason } from '../../../base/errors.js';
import { publicMessage } from '../../common/error-map.js';

export async function orFinalRefusal<T>(storing: Promise<T>): Promise<T> {
  try {
    return await storing;
  } catch (error) {
    const code = errorCode(error);
    if (code !== 'no_space' && code !== 'too_large') throw error;
    throw new CairnError('failed_precondition', publicMessage(error), { cause: error, reason: errorReason(error) });
  }
}
