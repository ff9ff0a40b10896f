// What a directory's last sync left out. It is in the directory's record, so that a checkout of any tree preserves it.

import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { CairnError } from '../../base/errors.js';
import { stateDirectoryName } from '../../base/names/ignore-files.js';
import type { TreeOmissions } from '../../base/names/tree-omissions.js';
import { systemCode } from '../../base/node/system-error.js';
import { arrayArgument, stringArgument } from '../arguments.js';
import { writeRecordFile } from './record-directory.js';
import { statCachePath } from './stat-cache.js';

const pathOf = (directory: string) => join(directory, stateDirectoryName, 'omissions');
/** Where release 0.11.0 kept the patterns and the paths. The next sync moves them. */
const oldPathsOf = (directory: string) =>
  ['excludes', 'skipped'].map((list) => statCachePath(directory).replace(/memory$/, list));

/** `directory` is a real path. A failure only causes a warning, and none if nobody can change the directory. */
export async function saveOmissions(
  directory: string,
  { patterns, paths }: TreeOmissions,
  onWarning: (message: string) => void,
): Promise<void> {
  const text = patterns.length + paths.length === 0 ? undefined : `${JSON.stringify({ patterns, paths })}\n`;
  try {
    if (text === undefined) rmSync(pathOf(directory), { force: true });
    else if (text !== readIfThere(pathOf(directory))) await writeRecordFile(directory, 'omissions', [text], 'sync');
  } catch (error) {
    if (['EACCES', 'EROFS', 'EPERM'].includes(systemCode(error) ?? '')) return;
    return onWarning(`cannot save what this sync left out, so exclude it from a checkout too: ${error}`);
  }
  for (const path of oldPathsOf(directory)) if (readIfThere(path) !== undefined) rmSync(path, { force: true });
}

/** Empty if there was no sync. Throws `failed_precondition` if the record is unreadable. */
export function readSavedOmissions(directory: string): TreeOmissions {
  try {
    const text = readIfThere(pathOf(directory));
    const saved = text === undefined ? undefined : JSON.parse(text);
    const lists = saved
      ? [saved.patterns, saved.paths]
      : oldPathsOf(directory).map((path) => JSON.parse(readIfThere(path) ?? '[]'));
    const [patterns = [], paths = []] = lists.map((list) => arrayArgument(list, 'the list', stringArgument));
    return { patterns, paths, incomplete: paths.length > 0 };
  } catch (cause) {
    const message = `cannot read what the last sync left out from ${pathOf(directory)}: sync again, or pass --delete-excluded`;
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
