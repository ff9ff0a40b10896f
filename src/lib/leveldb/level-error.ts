// Converts LevelDB's errors to `CairnError`s. LevelDB reports a system error as text, `IO error: PATH: WORDS`, and the
// words vary with the C library. So instead of parsing them, this module probes the disk for the cause. Only a lack of
// file descriptors is told by its words, because it has usually passed before a probe could see it.

import fs from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { CairnError, type ErrorCode, type ErrorReason, isError } from '../../base/errors.js';
import { errorCodeOf, permissionAdvice, systemCode } from '../../base/node/system-error.js';

const closed: ReadonlySet<unknown> = new Set([
  'LEVEL_DATABASE_NOT_OPEN',
  'LEVEL_ITERATOR_NOT_OPEN',
  'LEVEL_SNAPSHOT_NOT_OPEN',
]);

/** EMFILE and ENFILE in the words of glibc, macOS and musl. */
const noDescriptors = /: (Too many open files( in system)?|No file descriptors available)$/;

/** The last bytes of every table: kTableMagicNumber in LevelDB's table format. */
const tableEnd = Buffer.from('57fb808b247547db', 'hex');
/** As large as the largest file that LevelDB writes, since it frees that space again when the write fails. */
const trialBytes = 4 * 1024 * 1024;

/** `what` starts the message. An error that is not a system error means corruption: a missing or invalid file. */
export function levelError(error: unknown, what: string): CairnError {
  if (error instanceof CairnError) return error;
  const cause = rootCause(error);
  const { code, message } = cause;
  const failed = (as: ErrorCode, words: string, reason?: ErrorReason) =>
    new CairnError(as, `${what} ${words}: ${message}`, { cause: error, reason });
  if (code === 'LEVEL_LOCKED') return failed('unavailable', 'is in use by another process');
  if (closed.has(code)) return failed('unavailable', 'is closed');
  if (noDescriptors.test(message) || errorCodeOf(cause.system) === 'overloaded') {
    const publicMessage = 'the server has run out of file descriptors';
    return new CairnError('overloaded', `${what} has no file descriptor left: ${message}`, {
      cause: error,
      publicMessage,
    });
  }
  if (isDenied(cause)) {
    const denied = `${what} cannot be used: ${message}; ${permissionAdvice()}`;
    return new CairnError('storage', denied, { cause: error, reason: 'disk_failed' });
  }
  const trouble = troubleOf(cause);
  if (trouble === 'corrupt') return failed(trouble, 'is damaged');
  return failed(trouble, trouble === 'no_space' ? 'has no space left' : 'cannot be used', 'disk_failed');
}

/** Whether a result of `levelError` is due to the permissions of a file. */
export function isPermissionError(error: CairnError): boolean {
  return isDenied(rootCause(error));
}

interface Cause {
  readonly code: unknown;
  readonly message: string;
  /** The system's code, if the error came from Node and not from LevelDB. */
  readonly system: string | undefined;
}

/** abstract-level wraps an error on opening into one that only says that opening failed. */
function rootCause(error: unknown): Cause {
  let root = error;
  while (isError(root) && isError(root.cause)) root = root.cause;
  if (!isError(root)) return { code: undefined, message: String(root), system: undefined };
  return { code: 'code' in root ? root.code : undefined, message: root.message, system: systemCode(root) };
}

function pathIn(message: string): string | undefined {
  return /^IO error: (.*?)(?:: [^:]*)?$/s.exec(message)?.[1];
}

/** Opening the file is the only test that uses the effective user. A lock that failed is not held, so closing is safe. */
function isDenied({ message, system }: Cause): boolean {
  const path = pathIn(message);
  if (system !== undefined || path === undefined) return system === 'EACCES';
  try {
    fs.closeSync(fs.openSync(path, /\.(ldb|sst)$/.test(path) ? 'r' : 'r+'));
    return false;
  } catch (error) {
    return (
      systemCode(error) === 'EACCES' || (systemCode(error) === 'ENOENT' && refusalOfWrite(dirname(path)) === 'EACCES')
    );
  }
}

function troubleOf({ message, system }: Cause): ErrorCode {
  if (system !== undefined) return errorCodeOf(system);
  const path = pathIn(message);
  if (path === undefined || isMissing(path)) return 'corrupt';
  const refusal = refusalOfWrite(dirname(path));
  if (refusal !== undefined) return errorCodeOf(refusal);
  return lacksEnd(path) ? 'corrupt' : 'storage';
}

/**
 * Whether a required file is missing, which is corruption. A validly named file that CURRENT does not refer to is
 * instead one that LevelDB failed to create. LevelDB itself reports tables that are missing on open.
 */
function isMissing(path: string): boolean {
  if (fs.existsSync(path) && !path.endsWith('/')) return false;
  if (!/\/(\d+\.[a-z]+|MANIFEST-\d+|CURRENT|LOCK|LOG)$/.test(path)) return true;
  const current = join(dirname(path), 'CURRENT');
  return tryOr(false, () => fs.readFileSync(current, 'latin1') === `${basename(path)}\n`);
}

/** Tries to write a file in the directory. Returns the system's error code, or undefined on success. */
function refusalOfWrite(directory: string): string | undefined {
  const trial = join(directory, 'TRIAL');
  try {
    fs.writeFileSync(trial, new Uint8Array(trialBytes));
    return undefined;
  } catch (error) {
    return systemCode(error);
  } finally {
    tryOr(undefined, () => fs.rmSync(trial, { force: true }));
  }
}

/** Whether this is a truncated table: LevelDB reads past its end, and reports that as a system error. */
function lacksEnd(path: string): boolean {
  return /\.(ldb|sst)$/.test(path) && tryOr(false, () => !fs.readFileSync(path).subarray(-8).equals(tableEnd));
}

function tryOr<T>(otherwise: T, attempt: () => T): T {
  try {
    return attempt();
  } catch {
    return otherwise;
  }
}
