// What a client hears when there is no room for what it stores. The API has RESOURCE_EXHAUSTED for that, after which Bazel tries five
// times more, for three seconds in all, while its action waits. So it hears of an error that it takes as final: it warns, and goes on.

import { CairnError, errorCode } from '../../../base/errors.js';
import { publicMessage } from '../../common/error-map.js';

export async function orFinalRefusal<T>(storing: Promise<T>): Promise<T> {
  try {
    return await storing;
  } catch (error) {
    const code = errorCode(error);
    if (code !== 'no_space' && code !== 'too_large') throw error;
    throw new CairnError('failed_precondition', publicMessage(error), { cause: error });
  }
}
