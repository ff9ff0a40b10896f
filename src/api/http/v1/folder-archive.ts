// A folder of files as a tar archive. All names are checked before the response begins. The archive is not atomic: each
// file has the version that was the latest when its page of names was read.

import { CairnError } from '../../../base/errors.js';
import { FolderPaths } from '../../../format/tree/folder-paths.js';
import type { FileInfo } from '../../../names/file/file-info.js';
import { checkFolder } from '../../../names/file/file-name.js';
import type { FileService } from '../../../names/file/file-service.js';
import { type FolderScan, folderNotFound } from '../../../names/file/folder-files.js';
import { namespacesOf } from '../../auth/grants.js';
import { authorizeName } from '../../auth/principal.js';
import { parentsOf } from '../archive-selection.js';
import type { Exchange } from '../exchange.js';
import { generatedResponse } from '../generated-response.js';
import type { BodyPieces, HttpResponse } from '../response.js';
import { type ArchivedFile, archiveBytes, tarArchive } from '../tar-archive.js';
import { dispositionOf } from './download-file.js';

interface FolderFile extends ArchivedFile {
  readonly info: FileInfo;
}

/** Like a listing, it has only the files that the caller may read. */
export async function folderArchive(
  files: FileService,
  exchange: Exchange,
  { prefix, only }: Pick<FolderScan, 'prefix' | 'only'>,
): Promise<HttpResponse> {
  const { principal, signal } = exchange;
  checkFolder('prefix', prefix);
  const items = () => itemsOf(files, { prefix, only, signal, within: namespacesOf(principal, 'read') });
  const missing = new Set(only);
  let count = 0;
  for await (const { path } of items()) {
    if (missing.size > 0) for (const each of [path, ...parentsOf(path)]) missing.delete(each);
    count++;
  }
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
      tarArchive<FolderFile>(atLeast(count, items()), ({ info }) => beginReading(files, info, signal), signal),
    measure: () => archiveBytes(items()),
  });
}

async function* itemsOf(files: FileService, scan: FolderScan): AsyncGenerator<FolderFile> {
  const paths = new FolderPaths(scan.prefix);
  for await (const page of files.scan(scan)) {
    for (const info of page) {
      const { name, size, modifiedAt } = info;
      yield {
        kind: 'file',
        path: paths.pathOf(name),
        digest: { size },
        executable: false,
        readonly: false,
        modifiedAt,
        info,
      };
    }
  }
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
async function beginReading(files: FileService, info: FileInfo, signal: AbortSignal): Promise<BodyPieces> {
  const pieces = files.openVersion(info).bytes(undefined, { signal });
  const ahead = [await pieces.next()];
  return {
    next: async () => (ahead.pop() ?? (await pieces.next())).value,
    close: async () => void (await pieces.return(undefined)),
  };
}
