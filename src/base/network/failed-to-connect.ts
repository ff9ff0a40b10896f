// Detects calls that cannot have reached a server. Only these are safe to retry if they are not idempotent.

import { isError } from '../errors.js';

/** How deep to follow `cause`, since libraries wrap system errors. */
const causesMax = 8;

/** Whether the error or one of its causes is a refused connection or a failed DNS lookup. */
export function failedToConnect(error: unknown): boolean {
  for (let at = error, depth = 0; isError(at) && depth < causesMax; at = at.cause, depth++) {
    if ('code' in at && (at.code === 'ECONNREFUSED' || at.code === 'ENOTFOUND')) return true;
  }
  return false;
}
