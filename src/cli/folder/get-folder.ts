// cairn file get -r: downloads the files of a folder that a directory lacks. A file that cannot be written is reported,
// and the others continue.

import type { Stats } from 'node:fs';
import { CairnError, errorCode } from '../../base/errors.js';
import type { FileEntry } from '../../client/files/file-shapes.js';
import { FolderPaths, placeFiles } from '../../format/tree/folder-paths.js';
import { formatPath } from '../terminal/format.js';
import { Destination } from './destination.js';
import type { FilePair, FolderTransfer } from './folder-transfer.js';
import { readablePages } from './readable-pages.js';

interface Download extends FilePair {
  readonly stored: FileEntry;
  readonly old: Stats | undefined;
  readonly destination: Destination;
}

/** Throws `not_found`, without creating the directory, if the folder has no files. */
export async function getFolder(
  transfer: FolderTransfer,
  prefix: string,
  directory: string,
  overwrite: boolean,
): Promise<void> {
  // Downloads go by id, so a move of the folder after this listing does not affect them.
  const pages = await Array.fromAsync(readablePages(transfer.client, transfer.context, prefix));
  if (pages.length === 0)
    throw new CairnError('not_found', `there are no files in the folder ${JSON.stringify(prefix)}`);
  const paths = new FolderPaths(prefix);
  const destination = Destination.create(directory);
  const describe = (file: FileEntry) => ({ name: file.file_name, fileId: file.file_id, size: file.file_size });
  for await (const page of placeFiles(pages, describe)) {
    const downloads: Download[] = [];
    for (const { file: stored, placedAs, isFolderMarker } of page) {
      try {
        const { path, old } = destination.prepare(paths.pathOf(stored.file_name, placedAs));
        if (!isFolderMarker) downloads.push({ path, old, localSize: old?.size, stored, destination });
      } catch (error) {
        transfer.fail(stored.file_name, error);
      }
    }
    await transfer.start(await neededOf(transfer, downloads, overwrite), {
      sizeOf: ({ stored }) => stored.file_size,
      batch: (files) => getBatch(transfer, files),
      single: (file) => getSingle(transfer, file),
    });
  }
}

async function neededOf(
  transfer: FolderTransfer,
  downloads: readonly Download[],
  overwrite: boolean,
): Promise<Download[]> {
  const unchanged = await transfer.findUnchanged(downloads);
  const needed: Download[] = [];
  for (const download of downloads) {
    const { path, old, destination } = download;
    if (unchanged.has(download)) destination.claim(old!);
    else if (old === undefined || overwrite) needed.push(download);
    else
      transfer.fail(path, new CairnError('already_exists', `${path} has other content: use --overwrite to replace it`));
  }
  return needed;
}

/** A batch cannot be resumed, so the files after an interruption are fetched one by one. */
async function getBatch(transfer: FolderTransfer, files: readonly Download[]): Promise<void> {
  const ids = files.map(({ stored }) => stored.file_id);
  let doneCount = 0;
  try {
    for await (const { content, error } of transfer.client.downloadBatch(ids, transfer.context)) {
      const file = files[doneCount]!;
      if (error !== undefined) transfer.fail(file.path, error);
      else await write(transfer, file, content).catch((failure) => transfer.fail(file.path, failure));
      doneCount++;
    }
  } catch (error) {
    if (errorCode(error) !== 'unavailable') throw error;
    for (const file of files.slice(doneCount))
      await getSingle(transfer, file).catch((failure) => transfer.fail(file.path, failure));
  }
}

async function getSingle(transfer: FolderTransfer, { path, old, stored, destination }: Download): Promise<void> {
  const onWritten = (bytes: number) => transfer.progress.advance(bytes);
  await transfer.client.download(stored, {
    like: old && path,
    signal: transfer.context.signal,
    to: (pieces, _, resumption) => destination.writeLarge(path, old, pieces, { resumption, onWritten }),
  });
  transfer.done(stored, formatPath(path));
}

async function write(
  transfer: FolderTransfer,
  { path, old, stored, destination }: Download,
  pieces: AsyncIterable<Uint8Array>,
): Promise<void> {
  async function* counted(): AsyncGenerator<Uint8Array> {
    for await (const piece of pieces) {
      yield piece;
      transfer.progress.advance(piece.length);
    }
  }
  await destination.write(path, old, counted());
  transfer.done(stored, formatPath(path));
}
