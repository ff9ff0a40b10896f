// Serves signed links. The token is in the path, so that the relative links of a tree's pages keep it, and a link can end
// with a file name for the programs that look at its extension.
//
// | request | effect |
// |---|---|
// | GET, HEAD `/links/TOKEN/NAME` | reads the link's blob or file, under any name but that of a side file, or under none |
// | GET, HEAD `/links/TOKEN/PATH`, `/links/TOKEN.tar` | reads the link's tree, as under `/trees` |
// | PUT `/links/TOKEN` | stores the blob of an upload link |
//
// The links that upload files are in `upload-link-routes.ts`.

import { unescape as decodeLeniently } from 'node:querystring';
import { hashHex, parseHash } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import type { FileInfo } from '../../names/file/file-info.js';
import type { NamedFiles } from '../../names/file/named-files.js';
import type { NamedTree } from '../../names/tree/tree-name-rows.js';
import type { TreeNames } from '../../names/tree/tree-names.js';
import type { Authorizer } from '../auth/authorizer.js';
import { allows } from '../auth/grants.js';
import { endedLink, type Links, type LinkTarget, permissionOfLink, treeStampOf } from '../auth/links.js';
import { authorizeName } from '../auth/principal.js';
import { contentTypeOf } from './content-type.js';
import { isEncoded } from './decoded-body.js';
import type { Exchange } from './exchange.js';
import { isSideFile } from './is-side-file.js';
import { linkErrorPage } from './link-error-page.js';
import { type ContentRequest, isWholeGet, type OpenContent } from './open-content.js';
import { passivePage } from './passive-page.js';
import { type BlobView, openBlobRange, serveBlob } from './read-blob.js';
import { declaredBytes } from './request-body.js';
import type { HttpResponse, ResponseHeaders } from './response.js';
import { accepts, type Route, type RouteHandler, type RouteMethod } from './router.js';
import { type FileView, storedEncoding, storedView } from './stored-view.js';
import { openTreeRange, type ServeTreeDeps, serveTree, serveTreeArchive, type TreeLink } from './trees/serve-tree.js';
import { dispositionOf, downloadFile, openFileContent } from './v1/download-file.js';
import { putBlob, type WriteBlobDeps } from './write-blob.js';

export interface LinkRoutesDeps extends ServeTreeDeps, WriteBlobDeps {
  readonly links: Pick<Links, 'open'>;
  readonly authorizer: Pick<Authorizer, 'watch'>;
  readonly files: Pick<NamedFiles, 'open'>;
  readonly treeNames: Pick<TreeNames, 'find'>;
}

/** A path as it may be logged. */
export function withoutLink(path: string): string {
  return path.replace(/eyJ[\w.-]{40,}/g, 'TOKEN');
}

/** A cached response would outlive the link's revocation, which only the maker of a stable link accepts. */
const linkHeaders = { 'cache-control': 'private, no-cache', 'referrer-policy': 'no-referrer' };

function isBrowser(exchange: Exchange): boolean {
  const accept = exchange.header('accept') ?? '';
  // Java's HttpURLConnection sends this when the program has stated no preference.
  const isJavaDefault = accept.startsWith('text/html, image/gif, image/jpeg');
  return accepts(accept, 'text/html') && !accepts(accept, 'application/json') && !isJavaDefault;
}

export function linkRoutes(deps: LinkRoutesDeps): Route[] {
  type Serve = (exchange: Exchange, target: LinkTarget, token: string, path: string) => Promise<HttpResponse>;
  const linked =
    (serve: Serve): RouteHandler =>
    async (exchange, token, path) => {
      if (exchange.method !== 'PUT' && isBrowser(exchange)) exchange.describeError = linkErrorPage;
      const { target, caching } = await admit(deps, exchange, token);
      const { headers, ...response } = await serve(exchange, target, token, restOf(path));
      return { ...response, headers: { ...headers, ...caching } };
    };
  // The handlers authorize with the link.
  const reads: RouteMethod = {
    need: 'public',
    handle: linked((exchange, ...link) => read(deps, exchange, ...link)),
    openRange: (request, token, path) => openRange(deps, request, token, path),
  };
  const archive: Serve = async (exchange, target, token) => {
    if (target.kind !== 'tree') throw new CairnError('not_found', 'this is not the link of a tree');
    return serveTreeArchive(deps, exchange, target.hash, treeLink(target, token));
  };
  const writes = { need: 'public', handle: linked((exchange, target) => write(deps, exchange, target)) } as const;
  return [
    { path: '/links/{token}.tar', inWorkers: true, methods: { GET: { need: 'public', handle: linked(archive) } } },
    { path: '/links/{token}', inWorkers: true, methods: { GET: reads, PUT: writes } },
    { path: '/links/{token}/{path...}', inWorkers: true, methods: { GET: reads, PUT: writes } },
  ];
}

function restOf(path: string | undefined): string {
  return path === undefined ? '' : `/${path}`;
}

/** With the omissions of the version to which it leads. */
type AdmittedTarget = LinkTarget & Pick<NamedTree, 'omissions'>;

/** Makes the link's maker the caller. `caching` has the headers for each of its responses. */
async function admit(
  deps: LinkRoutesDeps,
  request: ContentRequest,
  token: string,
): Promise<{ readonly target: AdmittedTarget; readonly caching: ResponseHeaders }> {
  const { target: signed, maker, isStable, validUntil } = await deps.links.open(token);
  request.admitted(deps.authorizer, maker, permissionOfLink(signed));
  const named =
    signed.kind === 'tree' || 'treeStamp' in signed ? await findLinkedTree(deps, request, signed) : undefined;
  const target = named?.omissions === undefined ? signed : { omissions: named.omissions, ...signed };
  if (!isStable) return { target, caching: linkHeaders };
  const seconds = Math.max(0, Math.floor((validUntil - request.clock.now()) / 1000));
  return { target, caching: { ...linkHeaders, 'cache-control': `private, max-age=${seconds}, immutable` } };
}

/** Throws `not_found` if it was deleted. A restore can bring version numbers back, so the hash must match too. */
async function findLinkedTree(
  { treeNames }: LinkRoutesDeps,
  { principal }: ContentRequest,
  target: Extract<LinkTarget, { kind: 'tree' } | { treeStamp: string }>,
): Promise<NamedTree | undefined> {
  const { name, version } = target;
  if (name === undefined) return undefined;
  authorizeName(principal, 'read', name);
  // The link's holder must not learn of other versions, which the error names.
  const found = await treeNames.find(`${name}@${version}`).catch((error: unknown) => {
    if (errorCode(error) !== 'not_found') throw error;
  });
  const isLinked = ({ tree }: NamedTree) =>
    target.kind === 'tree' ? hashHex(tree) === target.hash : treeStampOf(tree) === target.treeStamp;
  if (found && isLinked(found)) return found;
  throw new CairnError('not_found', "the link's tree was deleted", { reason: 'version_removed' });
}

async function read(
  deps: LinkRoutesDeps,
  exchange: Exchange,
  target: AdmittedTarget,
  token: string,
  path: string,
): Promise<HttpResponse> {
  if (namesSideFile(target, path, exchange.header('user-agent')?.startsWith('GDAL/') === true)) {
    throw new CairnError(
      'not_found',
      'this name is that of a side file, and a link has none: use the name that it was issued with',
    );
  }
  switch (target.kind) {
    case 'blob':
      return serveBlob(deps, exchange, parseHash(target.hash), blobViewOf(target, linkHeaders));
    case 'file': {
      const file = await openFile(deps, exchange, target);
      const { contentType, headers } = viewOf(target, file.info);
      return downloadFile(exchange, deps.random, file, contentType, headers);
    }
    case 'tree':
      if (path === '') return { status: 308, headers: { location: `./${token}/` } };
      return serveTree(deps, exchange, target.hash, path, treeLink(target, token));
    case 'upload':
    case 'uploadFile':
      throw new CairnError('permission_denied', 'this link only uploads: use PUT');
  }
}

/** Like `read`, for the GET fast path. */
async function openRange(
  deps: LinkRoutesDeps,
  request: ContentRequest,
  token: string,
  path: string | undefined,
): Promise<OpenContent | undefined> {
  const { target, caching } = await admit(deps, request, token);
  const rest = restOf(path);
  // The general handler knows the user agent.
  if (namesSideFile(target, rest, true)) return undefined;
  switch (target.kind) {
    case 'blob':
      if (isWholeGet(request)) return undefined;
      return openBlobRange(deps.store, request, parseHash(target.hash), blobViewOf(target, caching));
    case 'file': {
      const source = await openFile(deps, request, target);
      const { contentType, headers } = viewOf(target, source.info);
      return openFileContent(request, source, contentType, { ...headers, ...caching });
    }
    case 'tree':
      return openTreeRange(deps, request, target.hash, rest, treeLink(target, token, caching));
    case 'upload':
    case 'uploadFile':
      return undefined;
  }
}

function namesSideFile(target: LinkTarget, path: string, isGdal: boolean): boolean {
  if (!('urlName' in target) || path === '') return false;
  const name = decodeLeniently(path.slice(path.lastIndexOf('/') + 1));
  return name !== target.urlName && isSideFile(name, target.urlName, isGdal);
}

async function openFile(
  { files }: LinkRoutesDeps,
  { principal }: ContentRequest,
  target: LinkTarget & { kind: 'file' },
) {
  const file = await files.open(target.fileId, target);
  if (!allows(principal, 'read', file.info.name)) throw new CairnError('permission_denied', endedLink);
  return file;
}

function blobViewOf(target: LinkTarget & { kind: 'blob' }, caching: ResponseHeaders): BlobView {
  if (!('fileName' in target)) return { contentType: 'application/octet-stream', headers: caching, size: undefined };
  const file = { name: target.fileName, contentType: undefined };
  const { contentType, headers } = storedView(file, dispositionOf(file, target.inline ? 'inline' : 'attachment'));
  return { contentType, headers: { ...headers, ...caching }, size: undefined };
}

function viewOf({ inline, downloadAs }: LinkTarget & { kind: 'file' }, info: FileInfo): FileView {
  if (inline) return storedView(info, dispositionOf(info, 'inline'));
  if (downloadAs !== undefined) return storedView(info, dispositionOf({ name: downloadAs }));
  return { contentType: contentTypeOf(info.name), headers: storedEncoding(info.s3Headers) };
}

function treeLink(
  { name, omissions }: AdmittedTarget & { kind: 'tree' },
  token: string,
  caching: ResponseHeaders = linkHeaders,
): TreeLink {
  return { token, name, omissions, headers: { ...passivePage, ...caching } };
}

async function write(deps: LinkRoutesDeps, exchange: Exchange, target: LinkTarget): Promise<HttpResponse> {
  if (target.kind !== 'upload')
    throw new CairnError(
      'permission_denied',
      target.kind === 'uploadFile' ? 'this link uploads no blob' : 'this link only reads',
    );
  if (isEncoded(exchange) || declaredBytes(exchange) !== target.size) {
    throw new CairnError(
      'invalid_argument',
      `this link takes an unencoded body with a Content-Length of ${target.size}`,
    );
  }
  // The holders of a link have no identity, so they get no open uploads.
  const { headers, ...response } = await putBlob({ ...deps, uploads: undefined }, exchange, target.hash);
  const { location: _, ...others } = headers;
  return { ...response, headers: others };
}
