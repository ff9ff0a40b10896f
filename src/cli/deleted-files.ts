// The parts of `cairn file` that concern deleted files in their grace period: `ls --deleted`, `restore -r`, `rm --deleted` and `versions`.

import { throwIfCanceled } from '../base/async/interruptible.js';
import { CairnError, errorCode, withMessage } from '../base/errors.js';
import { fileLimits } from '../base/limits/file.js';
import type { FileClient } from '../client/files/file-client.js';
import type { DeletedFile, FileEntry } from '../client/files/file-shapes.js';
import { isFileId } from '../client/files/http-call.js';
import type { CommandContext } from './command/command-context.js';
import { unlessGone } from './command/delete-all.js';
import { type WriterFlags, writerColumn } from './command/writer-option.js';
import { folderPrefix, nonEmptyName } from './folder/folder-argument.js';
import type { RemoveFlags } from './folder/remove-folders.js';
import { show } from './stored-files/stored-file.js';
import { count, formatPath } from './terminal/format.js';
import type { Row } from './terminal/output.js';

export async function listDeleted(
  client: FileClient,
  context: CommandContext,
  prefix: string | undefined,
): Promise<void> {
  for await (const file of client.deleted({ prefix })) await showDeleted(context, file);
}

/** Restores the last deleted file of each name below the folder, and stops at the first failure. */
export async function restoreFolder(client: FileClient, context: CommandContext, folder: string): Promise<void> {
  let last: string | undefined;
  for await (const { file_name: name } of client.deleted({ prefix: folderPrefix(nonEmptyName(folder)) })) {
    throwIfCanceled(context.signal);
    if (name === last) continue;
    last = name;
    const restored = await client.restore(name).catch((cause: unknown) => {
      if (cause instanceof CairnError && cause.code === 'already_exists' && cause.reason === undefined)
        return undefined;
      throw withMessage(cause, `${formatPath(name)}: ${(cause as Error).message}`);
    });
    if (restored === undefined) context.log(`${formatPath(name)} has already been restored`);
    else await showRow(context, restored, { VERSION: restored.version, NAME: formatPath(name) });
  }
  if (last === undefined) throw noneDeleted(folder);
}

/** Purges nothing unless each name, or with `recursive` each folder, has a deleted file. */
export async function purgeDeleted(
  client: FileClient,
  context: CommandContext,
  names: readonly string[],
  { recursive, yes, dryRun }: RemoveFlags & { readonly recursive?: boolean },
): Promise<void> {
  const files: DeletedFile[] = [];
  for (const name of names) {
    const before = files.length;
    for await (const file of client.deleted(recursive ? { prefix: folderPrefix(nonEmptyName(name)) } : { name }))
      if (file.file_id !== files.at(-1)?.file_id) files.push(file);
    if (files.length === before) throw noneDeleted(name);
  }
  if (!yes && !dryRun) {
    const what = count(files.length, 'deleted file', 'deleted files');
    throw new CairnError('failed_precondition', `this would purge ${what} with all versions: confirm with --yes`);
  }
  for (const file of files) {
    throwIfCanceled(context.signal);
    // One call purges all files of a name.
    if (!dryRun) await client.purgeDeleted(file.file_name).catch(unlessGone);
    await showDeleted(context, file);
  }
}

/** Lists the versions of a file, and then those of the deleted files of its name. */
export async function listVersions(
  client: FileClient,
  context: CommandContext,
  file: string,
  flags: WriterFlags,
): Promise<void> {
  const rowOf = (each: FileEntry) => ({ VERSION: each.version, SIZE: each.file_size, TIME: each.modified_at });
  const showsDeleted = await hasDeleted(client, file);
  const live = showsDeleted ? (await client.find(file))?.file_id : file;
  for (let [page, fileId] = [1, live]; fileId !== undefined; page++) {
    const {
      versions,
      page_size: size,
      total,
    } = await client.versions(fileId, { page, pageSize: fileLimits.filesPageCountMax });
    for (const each of versions)
      await showRow(context, each, {
        ...rowOf(each),
        ...writerColumn(flags, each.writer),
        ...(showsDeleted && { DELETED: '' }),
      });
    fileId = page * size < total ? versions[0]?.file_id : undefined;
  }
  for await (const each of showsDeleted ? client.deleted({ name: file }) : [])
    await showRow(context, each, {
      ...rowOf(each),
      ...writerColumn(flags, undefined),
      DELETED: `deleted, kept until ${each.expires_at}`,
    });
}

/** False also for a caller that may not see deleted files. The next call reports any lack of rights. */
async function hasDeleted(client: FileClient, file: string): Promise<boolean> {
  if (isFileId(file)) return false;
  try {
    return !(await client.deleted({ name: file }).next()).done;
  } catch (error) {
    if (!['unauthenticated', 'permission_denied'].includes(errorCode(error))) throw error;
    return false;
  }
}

function noneDeleted(name: string): CairnError {
  return new CairnError('not_found', `${JSON.stringify(name)} has no deleted files`);
}

function showDeleted(context: CommandContext, file: DeletedFile): Promise<void> {
  return showRow(context, file, {
    ID: file.file_id,
    SIZE: file.file_size,
    NAME: formatPath(file.file_name),
    UNTIL: file.expires_at,
  });
}

async function showRow(context: CommandContext, value: FileEntry, row: Row): Promise<void> {
  show(context, value, row);
  await context.output.ready();
}
