// Saves what a directory's last sync left out in the user's cache, so that a checkout of any tree preserves it.

import { readFileSync, rmSync } from 'node:fs';
import { CairnError } from '../../base/errors.js';
import type { TreeOmissions } from '../../base/names/tree-omissions.js';
import { systemCode } from '../../base/node/system-error.js';
import { arrayArgument, stringArgument } from '../arguments.js';
import { replacePrivateFile } from '../local/private-file.js';
import { statCachePath } from './stat-cache.js';

const pathOf = (directory: string, list: 'excludes' | 'skipped') => statCachePath(directory).replace(/memory$/, list);

/** `directory` is a real path. A failure only causes a warning. */
export function saveOmissions(
  directory: string,
  { patterns, paths }: TreeOmissions,
  onWarning: (message: string) => void,
): void {
  try {
    saveList(pathOf(directory, 'excludes'), patterns);
    saveList(pathOf(directory, 'skipped'), paths);
  } catch (error) {
    onWarning(`cannot save what this sync left out, so exclude it from a checkout too: ${error}`);
  }
}

/** Empty if there was no sync. Throws `failed_precondition` if a file is unreadable. */
export function readSavedOmissions(directory: string): TreeOmissions {
  const paths = readList(pathOf(directory, 'skipped'));
  return { patterns: readList(pathOf(directory, 'excludes')), paths, incomplete: paths.length > 0 };
}

function saveList(path: string, list: readonly string[]): void {
  const text = list.length === 0 ? undefined : `${JSON.stringify(list)}\n`;
  if (text === readIfThere(path)) return;
  if (text === undefined) rmSync(path, { force: true });
  else replacePrivateFile(path, text);
}

function readList(path: string): readonly string[] {
  try {
    return arrayArgument(JSON.parse(readIfThere(path) ?? '[]'), 'the list', stringArgument);
  } catch (cause) {
    const message = `cannot read what the last sync left out from ${path}: sync again, or pass --delete-excluded`;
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
