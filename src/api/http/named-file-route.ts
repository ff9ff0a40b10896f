// The route /files, and its GET and HEAD: a file by its name, or the HTML index of a folder. The path is decoded as a whole, so a name
// that clients would normalize, such as `a/../b`, is reachable with its slashes encoded.

import { Type } from '@sinclair/typebox';
import { CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { covers } from '../../base/names/namespace.js';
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
import type { HttpResponse, ResponseHeaders } from './response.js';
import type { Route } from './router.js';
import type { ContentRequest, OpenContent, RangeRequest } from './short-range.js';
import { storedView } from './stored-view.js';
import { decodePart, type RouteDescription, readQuery, routerRows } from './v1/api-route.js';
import { downloadFile, fileContent } from './v1/download-file.js';
import { downloadHeaders, oneOf, versionQuery } from './v1/schemas.js';

export interface NamedFileDeps {
  readonly files: NamedFileWriter & Pick<FileService, 'findByName' | 'open' | 'openVersion' | 'listAfter' | 'folder'>;
  /** Generates multipart boundaries. */
  readonly random: Random;
}

const downloadQuery = Type.Object({
  ...versionQuery.properties,
  disposition: Type.Optional({
    ...oneOf(['inline', 'attachment']),
    description: 'Serves the stored content type, for display or as a download',
  }),
});

export const namedFileDownload: RouteDescription = {
  method: 'GET',
  path: '/files/{name...}',
  need: 'read:name',
  summary: 'Download a file by its name',
  query: downloadQuery,
  headers: downloadHeaders,
  gives: '*/*',
};

export function namedFileRoute(deps: NamedFileDeps): Route {
  return {
    path: '/files/{name...}',
    methods: {
      GET: {
        need: 'read:name',
        handle: (exchange, path) => serveName(deps, exchange, path),
        openRange: (request, path) => openName(deps, request, path),
      },
      ...routerRows(namedFileWrites(deps.files))[0]!.methods,
    },
  };
}

/** The URL has the name. rclone would take one in this header for the whole path, and skip the files of subfolders. */
const withoutName = { 'content-disposition': 'attachment' };

/** Adds the lifetime of the innermost public namespace that has one, for a caller without credentials. */
function withLifetime({ account, principal }: ContentRequest, name: string, headers: ResponseHeaders): ResponseHeaders {
  if (account !== '') return headers;
  const found = principal.settings?.findLast(
    (each) => each.isPublic && each.maxAgeSeconds && covers(each.namespace, name),
  );
  return found ? { 'cache-control': `public, max-age=${found.maxAgeSeconds}`, ...headers } : headers;
}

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
      content: fileContent(request, found, contentTypeOf(name), withLifetime(request, name, withoutName)),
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
  const { query } = exchange;
  const { version, disposition } = query.size === 0 ? {} : readQuery(query, downloadQuery);
  const found = isFolder ? undefined : await findReadable(files, exchange, name);
  if (found !== undefined) {
    const file =
      version === undefined ? files.openVersion(found) : await openFileAs(files, principal, found.fileId, { version });
    const view = disposition && storedView(file.info, disposition);
    const headers = withLifetime(exchange, name, view?.headers ?? withoutName);
    return downloadFile(exchange, random, file, view?.contentType ?? contentTypeOf(name), headers);
  }
  const prefix = isFolder ? name : `${name}/`;
  const within = namespacesOf(principal, 'read');
  if (prefix !== '' && (await files.listAfter({ prefix, after: '', pageSize: 1, within })).items.length === 0) {
    authorizeName(principal, 'read', name);
    const suffix = /@(\d+)$/.exec(name);
    const hint = suffix === null ? '' : `: for a version of a file, write ?version=${suffix[1]}`;
    throw new CairnError('not_found', `there is no file or folder ${JSON.stringify(name)}${hint}`);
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
