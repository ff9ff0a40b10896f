// The exclude patterns of the last sync of a directory, kept in the user's cache, so that a checkout spares what that sync has not stored.

import { readFileSync, rmSync } from 'node:fs';
import { CairnError } from '../../base/errors.js';
import { systemCode } from '../../base/node/system-error.js';
import { replacePrivateFile } from '../terminal/private-file.js';
import { memoryPath } from './file-memory.js';
import { Excludes } from './sync-excludes.js';

const pathOf = (directory: string) => memoryPath(directory).replace(/\.memory$/, '.excludes');

/** `directory` is a real path. Throws the file system's errors. */
export function saveExcludes(directory: string, excludes: Excludes | undefined): void {
  if (excludes !== undefined) replacePrivateFile(pathOf(directory), `${JSON.stringify(excludes.patterns)}\n`);
  else if (readIfThere(pathOf(directory)) !== undefined) rmSync(pathOf(directory), { force: true });
}

/** Undefined if that sync has excluded nothing, or there was none. `failed_precondition` if the patterns cannot be read. */
export function readSavedExcludes(directory: string): Excludes | undefined {
  const path = pathOf(directory);
  try {
    const text = readIfThere(path);
    return text === undefined ? undefined : new Excludes(JSON.parse(text) as string[]);
  } catch (cause) {
    const message = `${path}, which says what the last sync has excluded, cannot be read: sync again, or give --delete-excluded`;
    throw new CairnError('failed_precondition', message, { cause });
  }
}

function readIfThere(path: string): string | undefined {
  try {
    return readFileSync(path, 'utf8');
  } catch (error) {
    if (['ENOENT', 'ENOTDIR', 'EACCES'].includes(systemCode(error) ?? '')) return undefined;
    throw error;
  }
}
