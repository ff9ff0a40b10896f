// An error handler for a request about something that another client may have just deleted or moved.

import { errorCode } from '../../base/errors.js';

/** Rethrows every error but `not_found`. */
export function unlessGone(error: unknown): undefined {
  if (errorCode(error) !== 'not_found') throw error;
}
