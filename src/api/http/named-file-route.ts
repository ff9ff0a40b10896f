// The route /files, and its GET and HEAD: a file by its name, or the HTML index of a folder. The path is decoded as a whole, so a name
// that clients would normalize, such as `a/../b`, is reachable with its slashes encoded.

import { CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { Random } from '../../base/random.js';
import { checkFileName } from '../../names/file/file-name.js';
import type { FileService } from '../../names/file/file-service.js';
import { openFileAs } from '../auth/file-access.js';
import { allows, namespacesOf } from '../auth/grants.js';
import { authorizeName } from '../auth/principal.js';
import { contentTypeOf } from './content-type.js';
import type { Exchange } from './exchange.js';
import { htmlIndex, type IndexEntry } from './html-index.js';
import { type NamedFileWriter, namedFileWrites } from './named-file-writes.js';
import type { HttpResponse } from './response.js';
import type { Route } from './router.js';
import type { ContentRequest, OpenContent, RangeRequest } from './short-range.js';
import { decodePart, readQuery } from './v1/api-route.js';
import { downloadFile, fileContent } from './v1/download-file.js';
import { versionQuery } from './v1/schemas.js';

export interface NamedFileDeps {
  readonly files: NamedFileWriter & Pick<FileService, 'findByName' | 'open' | 'openVersion' | 'listAfter' | 'folder'>;
  /** Generates multipart boundaries. */
  readonly random: Random;
}

export function namedFileRoute(deps: NamedFileDeps): Route {
  return {
    path: '/files/{name...}',
    methods: {
      GET: {
        need: 'read:name',
        handle: (exchange, path) => serveName(deps, exchange, path),
        openRange: (request, path) => openName(deps, request, path),
      },
      ...namedFileWrites(deps.files),
    },
  };
}

/** The URL has the name. rclone would take one in this header for the whole path, and skip the files of subfolders. */
const withoutName = { 'content-disposition': 'attachment' };

function parseName(path: string): { readonly name: string; readonly isFolder: boolean } {
  const name = decodePart(path);
  if (name !== '') checkFileName(name);
  return { name, isFolder: path === '' || path.endsWith('/') };
}

async function openName(
  { files }: NamedFileDeps,
  request: RangeRequest,
  path: string,
): Promise<OpenContent | undefined> {
  const { name, isFolder } = parseName(path);
  const found = isFolder ? undefined : await findReadable(files, request, name);
  return (
    found && {
      content: fileContent(request, found, contentTypeOf(name), withoutName),
      source: files.openVersion(found),
    }
  );
}

function findReadable(files: NamedFileDeps['files'], { principal }: ContentRequest, name: string) {
  return allows(principal, 'read', name) ? files.findByName(name) : undefined;
}

async function serveName({ files, random }: NamedFileDeps, exchange: Exchange, path: string): Promise<HttpResponse> {
  const { principal } = exchange;
  const { name, isFolder } = parseName(path);
  const { version } = readQuery(exchange.query, versionQuery);
  const found = isFolder ? undefined : await findReadable(files, exchange, name);
  if (found !== undefined) {
    const file =
      version === undefined ? files.openVersion(found) : await openFileAs(files, principal, found.fileId, { version });
    const response = await downloadFile(exchange, random, file, contentTypeOf(name));
    return { ...response, headers: { ...response.headers, ...withoutName } };
  }
  const prefix = isFolder ? name : `${name}/`;
  const within = namespacesOf(principal, 'read');
  if (prefix !== '' && (await files.listAfter({ prefix, after: '', pageSize: 1, within })).items.length === 0) {
    authorizeName(principal, 'read', name);
    throw new CairnError('not_found', `there is no file or folder ${JSON.stringify(name)}`);
  }
  const headers = { 'cache-control': 'private, no-cache' };
  if (isFolder) {
    return htmlIndex(exchange, headers, {
      rootName: 'Files',
      path: prefix,
      archiveUrl: `${'../'.repeat(path.split('/').length)}api/v1/folders/archive?prefix=${encodeURIComponent(prefix)}`,
      entries: () => entriesOf(files, prefix, within),
    });
  }
  // The redirect is temporary, since a file may get this name.
  const segment = encodeURIComponent(decodePart(path.split('/').at(-1)!));
  return { status: 307, headers: { ...headers, location: `./${segment}/` } };
}

async function* entriesOf(
  files: Pick<FileService, 'folder'>,
  prefix: string,
  within: string[] | undefined,
): AsyncGenerator<IndexEntry> {
  for (let after = '', more = true; more; ) {
    const page = await files.folder({ prefix, after, within, pageSize: protocolLimits.filesCursorPageCountMax });
    for (const entry of page.entries) {
      after = 'file' in entry ? entry.file.name : entry.folder;
      const name = after.slice(prefix.length);
      if ('file' in entry) yield { name, kind: 'file', size: entry.file.size, modifiedAt: entry.file.modifiedAt };
      else yield { name: name.slice(0, -1), kind: 'directory' };
    }
    more = page.more;
  }
}
