// Serves signed links. The token is in the path, so that the relative links of a tree's pages keep it, and a link can end
// with a file name for the programs that look at its extension.
//
// | request | effect |
// |---|---|
// | GET, HEAD `/links/TOKEN/NAME` | reads the link's blob or file. Other names are not found: programs look for side files there |
// | GET, HEAD `/links/TOKEN/PATH`, `/links/TOKEN.tar` | reads the link's tree, as under `/trees` |
// | PUT `/links/TOKEN` | stores the blob of an upload link |

import { hashHex, parseHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { FileService } from '../../names/file/file-service.js';
import type { TreeNames } from '../../names/tree/tree-names.js';
import type { Authorizer } from '../auth/authorizer.js';
import { allows } from '../auth/grants.js';
import { endedLink, type Links, type LinkTarget, permissionOfLink } from '../auth/links.js';
import { contentTypeOf } from './content-type.js';
import { isEncoded } from './decoded-body.js';
import type { Exchange } from './exchange.js';
import { linkErrorPage } from './link-error-page.js';
import { serveBlob } from './read-blob.js';
import { declaredBytes } from './request-body.js';
import type { HttpResponse } from './response.js';
import type { Route, RouteHandler } from './router.js';
import { type ServeTreeDeps, serveTree, serveTreeArchive } from './trees/serve-tree.js';
import { isRclone, wantsHtml } from './trees/tree-index.js';
import { decodePart } from './v1/api-route.js';
import { downloadFile } from './v1/download-file.js';
import { putBlob, type WriteBlobDeps } from './write-blob.js';

export interface LinkRoutesDeps extends ServeTreeDeps, WriteBlobDeps {
  readonly links: Pick<Links, 'open'>;
  readonly authorizer: Pick<Authorizer, 'watch'>;
  readonly files: Pick<FileService, 'open'>;
  readonly treeNames: Pick<TreeNames, 'find'>;
}

/** A path as it may be logged. */
export function withoutLink(path: string): string {
  return path.replace(/eyJ[\w.-]{40,}/g, 'TOKEN');
}

export function linkRoutes(deps: LinkRoutesDeps): Route[] {
  type Serve = (exchange: Exchange, target: LinkTarget, token: string, path: string) => Promise<HttpResponse>;
  const linked =
    (serve: Serve): RouteHandler =>
    async (exchange, token, path) => {
      if (exchange.method !== 'PUT' && wantsHtml(exchange) && !isRclone(exchange))
        exchange.describeError = linkErrorPage;
      const { target, maker } = await deps.links.open(token);
      exchange.admitted(deps.authorizer, maker, permissionOfLink(target));
      if (target.kind === 'tree') await refuseDeletedTree(deps, target);
      const { headers, ...response } = await serve(exchange, target, token, path === undefined ? '' : `/${path}`);
      // A cached response would outlive the link.
      const own = { 'cache-control': 'private, no-cache', 'referrer-policy': 'no-referrer' };
      return { ...response, headers: { ...headers, ...own } };
    };
  // The handlers authorize with the link.
  const reads = { need: 'public', handle: linked((exchange, ...link) => read(deps, exchange, ...link)) } as const;
  const archive: Serve = async (exchange, target, token) => {
    if (target.kind !== 'tree') throw new CairnError('not_found', 'this is not the link of a tree');
    return serveTreeArchive(deps, exchange, target.hash, { ...target, token });
  };
  const writes = { need: 'public', handle: linked((exchange, target) => write(deps, exchange, target)) } as const;
  return [
    { path: '/links/{token}.tar', methods: { GET: { need: 'public', handle: linked(archive) } } },
    { path: '/links/{token}', methods: { GET: reads, PUT: writes } },
    { path: '/links/{token}/{path...}', methods: { GET: reads, PUT: writes } },
  ];
}

/** A name that was deleted and used again has the same version numbers, so the hash must match too. */
async function refuseDeletedTree(
  { treeNames }: LinkRoutesDeps,
  { name, version, hash }: LinkTarget & { kind: 'tree' },
): Promise<void> {
  if (name === undefined || hashHex((await treeNames.find(`${name}@${version}`)).tree) === hash) return;
  throw new CairnError('not_found', "the link's tree was deleted");
}

async function read(
  deps: LinkRoutesDeps,
  exchange: Exchange,
  target: LinkTarget,
  token: string,
  path: string,
): Promise<HttpResponse> {
  if ('urlName' in target && decodePart(path) !== `/${target.urlName}`) {
    throw new CairnError('not_found', `this link ends in ${JSON.stringify(target.urlName)}`);
  }
  switch (target.kind) {
    case 'blob': {
      const view = { contentType: 'application/octet-stream', headers: {}, size: undefined };
      return serveBlob(deps, exchange, parseHash(target.hash), view);
    }
    case 'file': {
      const file = await deps.files.open(target.fileId, target);
      if (!allows(exchange.principal, 'read', file.info.name)) throw new CairnError('permission_denied', endedLink);
      return downloadFile(exchange, deps.random, file, contentTypeOf(file.info.name));
    }
    case 'tree':
      if (path === '') return { status: 308, headers: { location: `./${token}/` } };
      return serveTree(deps, exchange, target.hash, path, { ...target, token });
    case 'upload':
      throw new CairnError('permission_denied', 'this link only uploads: use PUT');
  }
}

async function write(deps: LinkRoutesDeps, exchange: Exchange, target: LinkTarget): Promise<HttpResponse> {
  if (target.kind !== 'upload') throw new CairnError('permission_denied', 'this link only reads');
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
