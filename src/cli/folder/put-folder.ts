// cairn file put -r: stores each regular file below a directory, unless its latest version has the same content. By
// default it follows no symbolic link inside the directory. It skips what is excluded, as a sync does, and deletes nothing.

import { isUtf8 } from 'node:buffer';
import { lstatSync, readdirSync, type Stats, statSync } from 'node:fs';
import { inBatches } from '../../base/async/in-batches.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { callLimits } from '../../base/limits/call.js';
import { isStateDirectory } from '../../base/names/ignore-files.js';
import type { IsExcluded } from '../../base/names/ignore-patterns.js';
import type { UploadFileOptions } from '../../client/files/basic-file-client.js';
import type { FileEntry } from '../../client/files/file-shapes.js';
import { unreadable } from '../../client/local/file-chunks.js';
import { linkFollower } from '../../client/local/follow-link.js';
import { readSmallFile } from '../../client/local/small-file.js';
import { isUnfinished } from '../../client/local/temporary-name.js';
import type { WalkOptions } from '../../client/sync/walk.js';
import { warnChanged } from '../files/changed-file.js';
import { formatPath } from '../terminal/format.js';
import { uploadProgress } from '../terminal/progress.js';
import type { FilePair, FolderTransfer } from './folder-transfer.js';

type PutOptions = Pick<UploadFileOptions, 'ifExists' | 'copiesMin'>;

interface LocalFile {
  readonly path: string;
  readonly name: string;
  /** For a link, those of the file that it leads to. */
  readonly stats: Stats;
  readonly isLink: boolean;
}

export async function putFolder(
  transfer: FolderTransfer,
  directory: string,
  prefix: string,
  options: PutOptions,
  { isExcluded, followsLinks }: Pick<WalkOptions, 'isExcluded' | 'followsLinks'> = {},
): Promise<void> {
  const stored = await storedFiles(transfer, prefix);
  const followLink = linkFollower(directory);
  const follow = followsLinks ? (name: string) => followLink(name.slice(prefix.length)).stats : undefined;
  const skips: IsExcluded = (name, isDirectory) =>
    isStateDirectory(name, isDirectory) || isExcluded?.(name.slice(prefix.length), isDirectory) === true;
  for await (const found of inBatches(
    walk(transfer, directory, prefix, follow, skips),
    callLimits.batchFilesCountMax,
  )) {
    const pairs = found.map((file): LocalFile & FilePair => ({
      ...file,
      localSize: file.stats.size,
      stored: stored.get(file.name),
    }));
    const unchanged = await transfer.findUnchanged(pairs);
    await transfer.start(
      pairs.filter((pair) => !unchanged.has(pair)),
      {
        sizeOf: ({ stats }) => stats.size,
        // A batch cannot carry a name with a line break.
        mayBatch: ({ name }) => !/[\r\n]/.test(name),
        batch: (files) => putBatch(transfer, files, options),
        single: (file) => putOrRetry(transfer, file, options),
      },
    );
  }
}

async function storedFiles({ client, context }: FolderTransfer, prefix: string): Promise<Map<string, FileEntry>> {
  const stored = new Map<string, FileEntry>();
  try {
    for await (const page of client.listPages({ prefix })) for (const file of page) stored.set(file.file_name, file);
  } catch (error) {
    if (errorCode(error) !== 'permission_denied') throw error;
    context.log('warning: without the "read" permission, unchanged files are stored again');
  }
  return stored;
}

/** `follow` and `skips` take the name that an entry would be stored under. */
function* walk(
  transfer: FolderTransfer,
  directory: string,
  prefix: string,
  follow: ((name: string) => Stats) | undefined,
  skips: IsExcluded,
): Generator<LocalFile> {
  const entries = tryReading(transfer, directory, () => readdirSync(directory, 'buffer'));
  if (entries?.length === 0) transfer.skip(directory, 'an empty directory');
  for (const entry of entries ?? []) {
    // `join` would resolve a `..` that follows a symbolic link differently than the system does.
    const [path, name] = [`${directory.replace(/\/$/, '')}/${entry}`, `${prefix}${entry}`];
    if (isUnfinished(name)) continue;
    if (!isUtf8(entry)) {
      if (skips(name, false) || skips(name, true)) continue;
      transfer.fail(path, new CairnError('invalid_argument', 'its name is not UTF-8'));
      continue;
    }
    const own = tryReading(transfer, path, () => lstatSync(path));
    const isLink = own?.isSymbolicLink() === true;
    if (own === undefined || skips(name, isLink && follow ? isDirectory(path) : own.isDirectory())) continue;
    const stats = isLink && follow ? tryReading(transfer, path, () => follow(name)) : own;
    if (stats?.isFile()) yield { path, name, stats, isLink };
    else if (stats?.isDirectory()) yield* walk(transfer, path, `${name}/`, follow, skips);
    else if (stats?.isSymbolicLink()) transfer.skip(path, 'a symbolic link; --follow-links stores what it leads to');
    else if (stats) transfer.skip(path, 'not a regular file');
  }
}

function isDirectory(link: string): boolean {
  try {
    return statSync(link).isDirectory();
  } catch {
    // Following the link reports why.
    return false;
  }
}

function tryReading<T>(transfer: FolderTransfer, path: string, read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    transfer.fail(path, error instanceof CairnError ? error : unreadable(path, error));
    return undefined;
  }
}

async function putBatch(transfer: FolderTransfer, files: readonly LocalFile[], options: PutOptions): Promise<void> {
  const singles: LocalFile[] = [];
  const read = files.flatMap((file) => {
    const content = tryReading(transfer, file.path, () => readSmallFile(file.path, file.stats.size));
    if (content === undefined) return [];
    const stats = changedStats(file);
    if (stats === undefined) return { ...file, content };
    // The walk may have been minutes ago, and the size that it saw would cut the file short.
    if (stats.isFile()) singles.push({ ...file, stats });
    else transfer.skip(file.path, 'not a regular file');
    return [];
  });
  const call = { ifExists: options.ifExists, copiesMin: options.copiesMin, signal: transfer.context.signal };
  const named = read.map(({ name, content }) => ({ name, content }));
  const results = await transfer.client.uploadBatch(named, call).catch((error: unknown) => {
    if (errorCode(error) !== 'too_large') throw error;
    // A proxy limits the size of a request.
    singles.push(...read.splice(0));
    return [];
  });
  for (const { stored } of results) if (stored !== undefined) report(transfer, stored);
  for (const [index, { content, ...file }] of read.entries()) {
    const { error } = results[index]!;
    if (error === undefined) transfer.progress.advance(content.length);
    else transfer.retryOrFail(file.path, error, () => putSingle(transfer, file, options));
  }
  for (const file of singles) await putOrRetry(transfer, file, options);
}

function putOrRetry(transfer: FolderTransfer, file: LocalFile, options: PutOptions): Promise<void> {
  const put = () => putSingle(transfer, file, options);
  return put().catch((error) => transfer.retryOrFail(file.path, error, put));
}

async function putSingle(transfer: FolderTransfer, file: LocalFile, options: PutOptions): Promise<void> {
  const onProgress = uploadProgress(transfer.progress);
  const { signal } = transfer.context;
  report(transfer, await transfer.client.uploadFile(file.name, file.path, { ...options, onProgress, signal }));
  if (changedStats(file) !== undefined) warnChanged(transfer.context, file.path);
}

function report(transfer: FolderTransfer, stored: FileEntry): void {
  transfer.done(stored, `${stored.file_id}\t${formatPath(stored.file_name)}`);
}

/** Undefined if the file is unchanged or gone. */
function changedStats({ path, stats, isLink }: LocalFile): Stats | undefined {
  const now = (isLink ? statSync : lstatSync)(path, { throwIfNoEntry: false }) ?? stats;
  return now.size !== stats.size || now.mtimeMs !== stats.mtimeMs ? now : undefined;
}
