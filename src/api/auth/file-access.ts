// Applies the rights of namespaces to files, which requests identify by id. A file can be renamed at
// any time, so a change repeats the check in its transaction, and a read repeats it on its result.
// What a caller can neither read nor change looks as if it did not exist.

import type { CairnError } from '../../base/errors.js';
import { fileNotFound } from '../../names/file/file-info.js';
import type { NamedFiles } from '../../names/file/named-files.js';
import type { Condition } from '../../names/file/version-adder.js';
import { allows, type DataOperation } from './grants.js';
import { authorizeName, needsName, type Principal } from './principal.js';

/** Returns the same check as a precondition, or undefined if the caller's rights do not depend on the name. */
export async function authorizeFile(
  files: Pick<NamedFiles, 'info'>,
  principal: Principal,
  operation: DataOperation,
  fileId: string,
): Promise<Condition | undefined> {
  if (!needsName(principal, operation)) return void authorizeName(principal, operation, '');
  const check: Condition = (file) =>
    file && authorizeFound(principal, operation, file.name, () => fileNotFound(fileId));
  check(await files.info(fileId));
  return check;
}

/** Opens a file that the caller may read. */
export async function openFileAs(
  files: Pick<NamedFiles, 'open'>,
  principal: Principal,
  ...[fileId, options]: Parameters<NamedFiles['open']>
): ReturnType<NamedFiles['open']> {
  if (!needsName(principal, 'read')) {
    const file = await files.open(fileId, options);
    authorizeName(principal, 'read', file.info.name);
    return file;
  }
  const latest = await files.open(fileId);
  authorizeFound(principal, 'read', latest.info.name, () => fileNotFound(fileId));
  if (options?.version === undefined || options.version === latest.info.version) return latest;
  const file = await files.open(fileId, options);
  authorizeFound(principal, 'read', file.info.name, () => fileNotFound(fileId));
  return file;
}

/** Like `authorizeName`, for a name that was looked up by an id. */
export function authorizeFound(
  principal: Principal,
  operation: DataOperation,
  name: string,
  missing: () => CairnError,
): void {
  try {
    authorizeName(principal, operation, name);
  } catch (cause) {
    if (allows(principal, 'read', name) || allows(principal, operation, name)) throw cause;
    // Only the audit log reads the cause.
    throw Object.assign(missing(), { cause });
  }
}
