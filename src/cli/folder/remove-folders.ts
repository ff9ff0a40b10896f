// cairn file rm -r: deletes the files of folders, a page at a time. It stops at the first failure.

import { throwIfCanceled } from '../../base/async/interruptible.js';
import { TaskGroup } from '../../base/async/task-group.js';
import { CairnError, errorCode, withMessage } from '../../base/errors.js';
import { isFolderMarker } from '../../base/names/folder-marker.js';
import type { FileClient } from '../../client/files/file-client.js';
import type { FileEntry } from '../../client/files/file-shapes.js';
import type { CommandContext } from '../command/command-context.js';
import { count, formatPath } from '../terminal/format.js';
import { folderPrefix } from './folder-argument.js';

/** Requests in flight while `file rm -r` deletes a folder. */
const fileDeletesConcurrencyMax = 12;

export interface RemoveFlags {
  readonly yes?: boolean;
  readonly dryRun?: boolean;
}

export async function removeFolders(
  client: FileClient,
  { signal, output, json }: CommandContext,
  folders: readonly string[],
  { yes, dryRun }: RemoveFlags,
): Promise<void> {
  const prefixes = await checkedPrefixes(client, folders);
  const isShown = (file: FileEntry) => !isFolderMarker(file.file_name, file.file_size);
  const print = (file: FileEntry) =>
    isShown(file) && output.line(json ? JSON.stringify(file) : `${file.file_id}\t${formatPath(file.file_name)}`);
  const deletes = yes && !dryRun;
  let fileCount = 0;
  for (const prefix of prefixes) {
    for await (const files of client.listPages({ prefix })) {
      throwIfCanceled(signal);
      fileCount += files.filter(isShown).length;
      if (deletes) await deleteFiles(client, files, signal, print);
      else if (dryRun) files.forEach(print);
      await output.ready();
    }
  }
  if (yes || dryRun) return;
  const message = `this would permanently delete ${count(fileCount, 'file', 'files')} with all versions: confirm with --yes`;
  throw new CairnError('failed_precondition', message);
}

/** Throws unless every folder exists. Omits those that are inside another one. */
async function checkedPrefixes(client: FileClient, folders: readonly string[]): Promise<string[]> {
  const prefixes = [...new Set(folders.map(folderPrefix))];
  // An unset shell variable must not delete all files.
  if (prefixes.includes(''))
    throw new CairnError('invalid_argument', 'the top folder cannot be deleted: name a folder other than "" or /');
  for (const folder of folders) {
    const { done } = await client.listPages({ prefix: folderPrefix(folder), pageSize: 1 }).next();
    if (done)
      throw new CairnError('not_found', `there is no folder ${JSON.stringify(folder)}`, {
        subject: { kind: 'argument', id: folder },
      });
  }
  return prefixes.filter((prefix) => !prefixes.some((other) => other !== prefix && prefix.startsWith(other)));
}

async function deleteFiles(
  client: FileClient,
  files: readonly FileEntry[],
  signal: AbortSignal,
  onDeleted: (file: FileEntry) => void,
): Promise<void> {
  const requests = new TaskGroup(fileDeletesConcurrencyMax);
  const deleteFile = async (file: FileEntry) => {
    throwIfCanceled(signal);
    try {
      await client.delete(file.file_id, { name: file.file_name, purge: true });
      onDeleted(file);
    } catch (cause) {
      // Another client may have just deleted or moved the file.
      if (errorCode(cause) === 'not_found') return;
      throw withMessage(cause, `${formatPath(file.file_name)}: ${(cause as Error).message}`);
    }
  };
  try {
    for (const file of files) await requests.start(() => deleteFile(file));
  } finally {
    await requests.drain();
  }
}
