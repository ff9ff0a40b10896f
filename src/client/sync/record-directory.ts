// The directory `.cairn` at the top of a working copy (docs/reference/formats.md). Its files are replaced atomically.

import {
  chmodSync,
  closeSync,
  existsSync,
  lstatSync,
  mkdirSync,
  openSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { CairnError } from '../../base/errors.js';
import { stateDirectoryName } from '../../base/names/ignore-files.js';
import { formatPath } from '../../base/text/escape-controls.js';
import { temporaryName } from '../local/temporary-name.js';

/** Marks a record that a sync has created inside another working copy. The ignore files of that one still apply. */
const nestedName = 'nested';

/** Also in another case, which some disks ignore. */
export function isInRecord(path: string): boolean {
  return /(^|\/)\.cairn(\/|$)/i.test(path);
}

/** The directory and its ancestors, nearest first, that have a record. `directory` is a real path. */
export function* recordedDirectories(directory: string): Generator<string> {
  for (let top = directory; ; top = dirname(top)) {
    if (hasRecord(top)) yield top;
    if (top === dirname(top)) return;
  }
}

/** The directory up to which the ignore files of parents apply. */
export function workingCopyTop(directory: string): string | undefined {
  return recordedDirectories(directory).find((top) => !existsSync(join(top, stateDirectoryName, nestedName)));
}

function hasRecord(directory: string): boolean {
  try {
    return lstatSync(join(directory, stateDirectoryName)).isDirectory();
  } catch {
    return false;
  }
}

/** Creates the record if it is absent. Throws file system errors. */
export async function writeRecordFile(
  directory: string,
  name: string,
  pieces: Iterable<string> | AsyncIterable<string>,
  writer: 'sync' | 'checkout',
): Promise<void> {
  const record = join(directory, stateDirectoryName);
  if (!hasRecord(directory)) createRecord(record, writer === 'sync' && workingCopyTop(directory) !== undefined);
  const temporary = join(record, temporaryName());
  const fd = openSync(temporary, 'wx');
  try {
    for await (const piece of pieces) writeFileSync(fd, piece);
    renameSync(temporary, join(record, name));
  } finally {
    closeSync(fd);
    rmSync(temporary, { force: true });
  }
}

function createRecord(record: string, isNested: boolean): void {
  if (lstatSync(record, { throwIfNoEntry: false }))
    throw new CairnError('failed_precondition', `${formatPath(record)} is not a directory: remove it`);
  mkdirSync(record);
  if (isNested) writeFileSync(join(record, nestedName), '');
  writeFileSync(join(record, '.gitignore'), '*\n');
  try {
    // Whoever may change the directory must be able to replace its record.
    chmodSync(record, (statSync(dirname(record)).mode & 0o2777) | 0o700);
  } catch {
    // Some file systems have no modes.
  }
}
