// A folder of files as a tar archive. All names are checked before the response begins. The archive is not atomic: each
// file has the version that was the latest when its page of names was read. The pages of that check are held and sent, so
// later changes do not affect the archive, unless the folder is too large for that and is scanned again.

import { CairnError } from '../../../base/errors.js';
import { FolderPaths, placeFiles } from '../../../format/tree/folder-paths.js';
import type { EmptyDirectoryItem } from '../../../format/tree/tree-item.js';
import type { FileInfo } from '../../../names/file/file-info.js';
import { checkFolder } from '../../../names/file/file-name.js';
import { type FolderScan, folderNotFound } from '../../../names/file/folder-files.js';
import type { NamedFiles } from '../../../names/file/named-files.js';
import { namespacesOf } from '../../auth/grants.js';
import { authorizeName } from '../../auth/principal.js';
import { parentsOf } from '../archive-selection.js';
import type { Exchange } from '../exchange.js';
import { generatedResponse } from '../generated-response.js';
import { heldResponse } from '../held-response.js';
import type { BodyPieces, HttpResponse } from '../response.js';
import { type ArchivedFile, archiveBytes, tarArchive } from '../tar-archive.js';
import { dispositionOf } from './download-file.js';

interface FolderFile extends ArchivedFile {
  readonly info: FileInfo;
  readonly isShortened: boolean;
  readonly isFolderMarker: boolean;
}

/** The versions that one archive keeps in memory. */
const heldFilesCountMax = 20_000;
/** The names with an empty segment in one archive, whose folders it keeps in memory. */
const shortenedNamesCountMax = 2000;

/** Like a listing, it has only the files that the caller may read. */
export async function folderArchive(
  files: NamedFiles,
  exchange: Exchange,
  { prefix, only }: Pick<FolderScan, 'prefix' | 'only'>,
): Promise<HttpResponse> {
  const { principal, signal } = exchange;
  checkFolder('prefix', prefix);
  const scan = () => files.scan({ prefix, only, signal, within: namespacesOf(principal, 'read', prefix) });
  const pages: FileInfo[][] = [];
  const releases: (() => void)[] = [];
  const end = () => {
    for (const release of releases) release();
  };
  return heldResponse({ end }, async () => {
    let count = 0;
    for await (const page of scan()) {
      count += page.length;
      if (count > heldFilesCountMax) break;
      pages.push(page);
      releases.push(files.hold(...page.map(({ manifest }) => manifest)));
    }
    return archiveOf(files, exchange, { prefix, only }, () =>
      itemsOf(prefix, count > heldFilesCountMax ? scan() : pages),
    );
  });
}

async function archiveOf(
  files: NamedFiles,
  exchange: Exchange,
  { prefix, only }: Pick<FolderScan, 'prefix' | 'only'>,
  items: () => AsyncGenerator<FolderFile>,
): Promise<HttpResponse> {
  const { principal, signal } = exchange;
  const missing = new Set(only);
  const shortened: FolderFile[] = [];
  let count = 0;
  for await (const item of items()) {
    const { path, isShortened } = item;
    if (isShortened && shortened.push(item) > shortenedNamesCountMax)
      throw mustRename(item, 'too many names have an empty segment');
    if (missing.size > 0) for (const each of [path, ...parentsOf(path)]) missing.delete(each);
    count++;
  }
  if (shortened.length > 0) await refuseCollisions(shortened, items());
  for (const name of missing) {
    authorizeName(principal, 'read', prefix + name);
    throw new CairnError('not_found', `there is no file or folder ${JSON.stringify(prefix + name)}`);
  }
  if (count === 0) {
    authorizeName(principal, 'read', prefix);
    throw folderNotFound(prefix);
  }
  const headers = {
    'content-type': 'application/x-tar',
    'content-disposition': dispositionOf({ name: `${prefix.split('/').at(-2) || 'files'}.tar` }),
    'accept-ranges': 'none',
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
  };
  return generatedResponse(exchange, headers, {
    pieces: () =>
      tarArchive<FolderFile>(
        entriesOf(atLeast(count, items())),
        ({ info }) => beginReading(files, info, signal),
        signal,
      ),
    measure: () => archiveBytes(entriesOf(items())),
  });
}

async function* itemsOf(
  prefix: string,
  pages: Iterable<FileInfo[]> | AsyncIterable<FileInfo[]>,
): AsyncGenerator<FolderFile> {
  const paths = new FolderPaths(prefix);
  for await (const page of placeFiles(pages, (info) => info)) {
    for (const { file: info, placedAs, isFolderMarker } of page) {
      const { name, size, modifiedAt } = info;
      // As in a file system, an empty segment means nothing. Such a name is out of order, so it is checked alone.
      const plain = prefix + placedAs.slice(prefix.length).replace(/(^|\/)\/+/g, '$1');
      const isShortened = plain !== placedAs;
      yield {
        kind: 'file',
        path: (isShortened ? new FolderPaths(prefix) : paths).pathOf(name, plain),
        digest: { size },
        executable: false,
        readonly: false,
        modifiedAt,
        info,
        isShortened,
        isFolderMarker,
      };
    }
  }
}

async function* entriesOf(items: AsyncIterable<FolderFile>): AsyncGenerator<FolderFile | EmptyDirectoryItem> {
  for await (const item of items) {
    const { path, isFolderMarker } = item;
    if (!isFolderMarker) yield item;
    else if (path.includes('/')) yield { kind: 'directory', path: path.slice(0, path.lastIndexOf('/')) };
  }
}

/** Throws if a name without its empty segments is the path of another file or of a folder, or lies below a file. */
async function refuseCollisions(shortened: readonly FolderFile[], items: AsyncIterable<FolderFile>): Promise<void> {
  const byPath = new Map(shortened.map((item) => [item.path, item]));
  const byParent = new Map(
    shortened.flatMap((item) => [...parentsOf(item.path)].map((parent) => [parent, item] as const)),
  );
  for await (const { path, info } of items) {
    for (const other of [byParent.get(path), ...[path, ...parentsOf(path)].map((each) => byPath.get(each))]) {
      if (other !== undefined && other.info.name !== info.name)
        throw mustRename(other, `its path collides with ${JSON.stringify(info.name)}`);
    }
  }
}

function mustRename({ info }: FolderFile, reason: string): CairnError {
  return new CairnError('invalid_argument', `the file ${JSON.stringify(info.name)} must be renamed first: ${reason}`);
}

/** Keeps the archive of a folder that is moved during the download from ending as if it were complete. */
async function* atLeast(count: number, items: AsyncIterable<FolderFile>): AsyncGenerator<FolderFile> {
  let left = count;
  for await (const item of items) {
    left--;
    yield item;
  }
  if (left > 0) throw new CairnError('conflict', 'files were moved or deleted during the download: try again');
}

/** Reads the first piece now, so that the next files of an archive are fetched concurrently. */
async function beginReading(files: NamedFiles, info: FileInfo, signal: AbortSignal): Promise<BodyPieces> {
  const pieces = files.openVersion(info).bytes(undefined, { signal });
  const ahead = [await pieces.next()];
  return {
    next: async () => (ahead.pop() ?? (await pieces.next())).value,
    close: async () => void (await pieces.return(undefined)),
  };
}
