// The route /files, and its GET and HEAD: a file by its name, or the HTML index of a folder. The path is decoded as a whole, so a name
// that clients would normalize, such as `a/../b`, is reachable with its slashes encoded.

import { type Static, Type } from '@sinclair/typebox';
import { andThen, atHand, type Eventual } from '../../base/async/eventual.js';
import { CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { isFolderMarker } from '../../base/names/folder-marker.js';
import { covers } from '../../base/names/namespace.js';
import type { Random } from '../../base/random.js';
import { nameTimeOfFile } from '../../names/file/file-info.js';
import { checkFileName } from '../../names/file/file-name.js';
import type { NamedFiles } from '../../names/file/named-files.js';
import type { OpenFile } from '../../names/file/open-file.js';
import { openFileAs } from '../auth/file-access.js';
import { allows, namespacesOf } from '../auth/grants.js';
import { authorizeName } from '../auth/principal.js';
import { contentTypeOf } from './content-type.js';
import type { Exchange } from './exchange.js';
import { htmlIndex, type IndexEntry } from './html-index.js';
import { type NamedFileWriter, namedFileWrites } from './named-file-writes.js';
import type { ContentRequest, OpenContent } from './open-content.js';
import type { HttpResponse, ResponseHeaders } from './response.js';
import type { Route } from './router.js';
import { type FileView, storedView } from './stored-view.js';
import { decodePart, type RouteDescription, readQuery, routerRows } from './v1/api-route.js';
import { downloadFile, openFileContent } from './v1/download-file.js';
import { downloadHeaders, oneOf, versionQuery } from './v1/schemas.js';

export interface NamedFileDeps {
  readonly files: NamedFileWriter & Pick<NamedFiles, 'findByName' | 'open' | 'openVersion' | 'listAfter' | 'folder'>;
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
        inWorkers: true,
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

type DownloadQuery = Static<typeof downloadQuery>;

/** A reader that pins a version sends it with every range, so that query skips the schema's slow check. */
function queryOf({ query }: ContentRequest): DownloadQuery {
  if (query.size === 0) return {};
  const version = query.get('version') ?? '';
  return query.size === 1 && /^[1-9]\d{0,8}$/.test(version)
    ? { version: Number(version) }
    : readQuery(query, downloadQuery);
}

/** Undefined unless the name is that of a file that the caller may read. */
export function findFile(
  { files }: Pick<NamedFileDeps, 'files'>,
  { principal }: ContentRequest,
  name: string,
  { version }: { readonly version?: number },
): Eventual<OpenFile | undefined> {
  if (!allows(principal, 'read', name)) return undefined;
  return andThen(atHand(files.findByName(name)), (latest) => {
    if (latest === undefined) return undefined;
    const isLatest = (version ?? latest.version) === latest.version;
    return isLatest ? files.openVersion(latest) : openFileAs(files, principal, latest.fileId, { version });
  });
}

function viewOf(request: ContentRequest, name: string, file: OpenFile, { disposition }: DownloadQuery): FileView {
  const view = disposition && storedView(file.info, disposition);
  return {
    contentType: view?.contentType ?? contentTypeOf(name),
    headers: withLifetime(request, name, view?.headers ?? withoutName),
  };
}

function openName(deps: NamedFileDeps, request: ContentRequest, path: string): Eventual<OpenContent | undefined> {
  const { name, isFolder } = parseName(path);
  if (isFolder) return undefined;
  const query = queryOf(request);
  return andThen(findFile(deps, request, name, query), (file) => {
    if (file === undefined) return undefined;
    const { contentType, headers } = viewOf(request, name, file, query);
    return openFileContent(request, file, contentType, headers, nameTimeOfFile(file.info));
  });
}

async function serveName(deps: NamedFileDeps, exchange: Exchange, path: string): Promise<HttpResponse> {
  const { files, random } = deps;
  const { principal } = exchange;
  const { name, isFolder } = parseName(path);
  const query = queryOf(exchange);
  const file = isFolder ? undefined : await findFile(deps, exchange, name, query);
  if (file !== undefined) {
    const { contentType, headers } = viewOf(exchange, name, file, query);
    return downloadFile(exchange, random, file, contentType, headers, nameTimeOfFile(file.info));
  }
  const prefix = isFolder ? name : `${name}/`;
  const within = namespacesOf(principal, 'read', prefix);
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
  files: Pick<NamedFiles, 'folder'>,
  prefix: string,
  within: string[] | undefined,
): AsyncGenerator<IndexEntry> {
  for (let after = '', more = true; more;) {
    const page = await files.folder({ prefix, after, within, pageSize: protocolLimits.filesCursorPageCountMax });
    for (const entry of page.entries) {
      after = 'file' in entry ? entry.file.name : entry.folder;
      const name = after.slice(prefix.length);
      if ('file' in entry && isFolderMarker(after, entry.file.size)) continue;
      if ('file' in entry) yield { name, kind: 'file', size: entry.file.size, modifiedAt: nameTimeOfFile(entry.file) };
      else yield { name: name.slice(0, -1), kind: 'directory' };
    }
    more = page.more;
  }
}
