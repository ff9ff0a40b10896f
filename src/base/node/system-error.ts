// Maps system errors to Cairn's error codes. Uses only the error's code, since messages differ between systems.

import { type ErrorCode, isError } from '../errors.js';

/** Errors that have their own code; all others are `storage`. */
const codes: Readonly<Record<string, ErrorCode>> = {
  ENOSPC: 'no_space',
  EDQUOT: 'no_space',
  EMFILE: 'overloaded',
  ENFILE: 'overloaded',
};

/** Returns the system error code, such as `ENOENT`, or undefined for any other error. */
export function systemCode(error: unknown): string | undefined {
  const isSystems = isError(error) && 'syscall' in error && 'code' in error;
  return isSystems && typeof error.code === 'string' ? error.code : undefined;
}

/** The remedy for `EACCES` in a data directory or a backup repository. */
export function permissionAdvice(): string {
  return `if another user owns it, run chown -R ${process.geteuid?.() ?? 'USER'} on the data directory or repository`;
}

export function errorCodeOf(systemCode: string | undefined): ErrorCode {
  return codes[systemCode ?? ''] ?? 'storage';
}
