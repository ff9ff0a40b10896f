// Converts a system error from a write to a `CairnError`.

import { CairnError, isError, withMessage } from '../../base/errors.js';

/** The code is `no_space` for a full disk or quota, or a file size limit. */
export function unwritable(path: string, error: unknown): CairnError {
  if (error instanceof CairnError) return withMessage(error, `${path}: ${error.message}`);
  const code = isError(error) && 'code' in error ? error.code : undefined;
  if (code === 'ENOSPC' || code === 'EDQUOT') {
    return new CairnError('no_space', `no space left on the disk for ${path}`, { cause: error });
  }
  if (code === 'EFBIG') return new CairnError('no_space', `${path} exceeds the file size limit`, { cause: error });
  // After the comma, Node names the system call and /proc/self/fd paths, which would not help the user.
  const reason = isError(error) ? error.message.split(', ')[0]! : String(error);
  return new CairnError('failed_precondition', `cannot write ${path}: ${reason}`, { cause: error });
}
