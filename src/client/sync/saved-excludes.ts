// Saves the exclude patterns of a directory's last sync in the user's cache, so that checkout preserves the entries
// that the sync did not store.

import { readFileSync, rmSync } from 'node:fs';
import { CairnError } from '../../base/errors.js';
import { systemCode } from '../../base/node/system-error.js';
import { replacePrivateFile } from '../local/private-file.js';
import { statCachePath } from './stat-cache.js';
import { Excludes } from './sync-excludes.js';

const pathOf = (directory: string) => statCachePath(directory).replace(/\.memory$/, '.excludes');

/** `directory` is a real path. Throws file system errors. */
export function saveExcludes(directory: string, excludes: Excludes | undefined): void {
  if (excludes !== undefined) replacePrivateFile(pathOf(directory), `${JSON.stringify(excludes.patterns)}\n`);
  else if (readIfThere(pathOf(directory)) !== undefined) rmSync(pathOf(directory), { force: true });
}

/** Undefined if there was no sync or it excluded nothing. Throws `failed_precondition` if the file is unreadable. */
export function readSavedExcludes(directory: string): Excludes | undefined {
  const path = pathOf(directory);
  try {
    const text = readIfThere(path);
    return text === undefined ? undefined : new Excludes(JSON.parse(text) as string[]);
  } catch (cause) {
    const message = `cannot read the exclude patterns of the last sync from ${path}: sync again, or pass --delete-excluded`;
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
