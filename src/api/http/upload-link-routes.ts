// Serves the links that upload one file: with a plain PUT, or through an upload session. The link supplies the file's name and the
// start of the session's ID, so its holder can address nothing else. Links with the same maker and terms share a bounded group of
// sessions: a holder cannot pile up sessions, and a new link continues the upload of an expired one.

import { hash } from 'node:crypto';
import { type TSchema, Type } from '@sinclair/typebox';
import { CairnError, quotaRefusal } from '../../base/errors.js';
import { isFirstVersion } from '../../names/file/file-info.js';
import { mediaTypeOf } from '../../names/file/file-name.js';
import type { NamedFiles } from '../../names/file/named-files.js';
import { noSuchUpload } from '../../names/file/session/upload-writer.js';
import type { Authorizer } from '../auth/authorizer.js';
import { type FileUploadTarget, type Links, permissionOfLink } from '../auth/links.js';
import { authorizeName } from '../auth/principal.js';
import { isEncoded } from './decoded-body.js';
import { refuseOtherThanContent, storeBody } from './named-file-writes.js';
import { declaredBytes } from './request-body.js';
import { jsonResponse } from './response.js';
import { type ApiCall, type ApiRoute, apiRoute, envelopeOf } from './v1/api-route.js';
import { invalidParameter } from './v1/check-shape.js';
import { listedFile, listedFileData } from './v1/file-shapes.js';
import { count } from './v1/schemas.js';
import { sessionOptions, uploadHeaders, uploadOptions } from './v1/upload-options.js';
import {
  copyOf,
  readCopyOf,
  sender,
  senderQuery,
  sessionData,
  type UploadPartDeps,
  type UploadRoutesDeps,
  unauthorizedUploadRoutes,
  uploadPartRoute,
  uploadSession,
} from './v1/upload-routes.js';

export interface UploadLinkDeps {
  readonly links: Pick<Links, 'open'>;
  readonly authorizer: Pick<Authorizer, 'watch'>;
  readonly files: Pick<NamedFiles, 'upload'>;
}

const linkPath = '/links/upload/{token}';
const sessionPath = `${linkPath}/session`;
const sessionByIdPath = '/api/v1/uploads/{upload_id}';
/** `u_` and 80 bits of the hash of a link's terms. */
const groupCharacters = 22;

const sessionQuery = {
  upload_id: Type.Optional(
    Type.String({
      description: 'A session created with `concurrent`. To read the one that has received bytes last, use `latest`',
    }),
  ),
};

/** The routes that carry bytes, which worker threads also serve. */
export function uploadLinkPuts(deps: UploadLinkDeps & UploadPartDeps): ApiRoute[] {
  const put = apiRoute({
    method: 'PUT',
    path: linkPath,
    need: 'public',
    refusedInMaintenance: true,
    inWorkers: 'unlessTracing',
    summary: 'Store the body as the file of an upload link',
    takes: 'application/octet-stream',
    gives: 'application/json',
    headers: uploadHeaders,
    data: listedFile as TSchema,
    async handle(call) {
      const { exchange } = call;
      const { target } = await admit(deps, call);
      const [type, expectedSize] = [exchange.header('content-type'), declaredBytes(exchange)];
      refuseOtherThanContent(exchange, type);
      // Otherwise a body that is too long would show only after most of it was stored.
      if (isEncoded(exchange) || expectedSize === undefined) {
        throw new CairnError('invalid_argument', 'this link takes an unencoded body with a Content-Length');
      }
      const options = { expectedSize, ...uploadOptions(call, allowedUpload(target, expectedSize, type)) };
      const file = await storeBody(deps.files, exchange, target.name, options).catch(withoutUsage);
      return jsonResponse(isFirstVersion(file) ? 201 : 200, envelopeOf(listedFileData(file)), {
        'cache-control': 'no-store',
      });
    },
  });
  return [put, throughLink(deps, uploadPartRoute(deps))];
}

export function uploadLinkRoutes(deps: UploadLinkDeps & UploadRoutesDeps): ApiRoute[] {
  const { uploads } = deps;
  const create = apiRoute({
    method: 'POST',
    path: sessionPath,
    need: 'public',
    refusedInMaintenance: true,
    summary: 'Start a resumable upload through an upload link',
    headers: uploadHeaders,
    body: Type.Object({
      file_size: count,
      content_type: Type.Optional(Type.String()),
      sender: Type.Optional(sender),
      concurrent: Type.Optional(
        Type.Boolean({ description: "Creates a session of its own, instead of replacing the link's default session" }),
      ),
      copy_of: Type.Optional(copyOf),
    }),
    data: uploadSession,
    async handle(call) {
      const { target, defaultId, group } = await admit(deps, call);
      const { file_size: size, content_type: type, sender, concurrent, copy_of: source } = call.body;
      const options = {
        uploadId: concurrent ? undefined : defaultId,
        group,
        copyOf: source?.upload_id.startsWith(group) ? readCopyOf(source) : undefined,
        sender,
        ...sessionOptions(call.exchange, allowedUpload(target, size, type)),
      };
      return sessionData(await uploads.create(target.name, size, options).catch(withoutUsage));
    },
  });
  const complete = apiRoute({
    method: 'POST',
    path: `${sessionPath}/complete`,
    need: 'public',
    refusedInMaintenance: true,
    summary: 'Complete the upload of an upload link, and create its file',
    query: Type.Object({ ...sessionQuery, ...senderQuery }),
    headers: uploadHeaders,
    data: listedFile,
    async handle(call) {
      const link = await admit(deps, call);
      const options = {
        sender: call.query.sender,
        ...uploadOptions(call, { ifExists: undefined, contentType: undefined }),
      };
      const file = await uploads.complete(sessionOf(link, call.query.upload_id), options).catch(withoutUsage);
      // The holder learns neither the digests of the chunks, with which it might read them, nor a later name.
      return listedFileData({ ...file, name: link.target.name });
    },
  });
  const others = unauthorizedUploadRoutes(deps).filter(
    ({ path }) => path === sessionByIdPath || path === `${sessionByIdPath}/chunks`,
  );
  return [
    ...uploadLinkPuts(deps),
    create,
    complete,
    ...others.map((route) => throughLink(deps, route, route.method === 'GET' ? uploads : undefined)),
  ];
}

/** Offers a route of one session for the sessions of a link. With `sessions`, it also finds the latest. */
function throughLink(deps: UploadLinkDeps, route: ApiRoute, sessions?: UploadRoutesDeps['uploads']): ApiRoute {
  return {
    ...route,
    path: route.path.replace(sessionByIdPath, sessionPath),
    need: 'public',
    query: Type.Object({ ...route.query?.properties, ...sessionQuery }),
    async handle(call) {
      const link = await admit(deps, call);
      const { upload_id: asked, ...query } = call.query as { upload_id?: string };
      const uploadId = sessionOf(link, asked === 'latest' && sessions ? await sessions.latestOf(link.group) : asked);
      return Promise.resolve(route.handle({ ...call, query, path: () => uploadId })).catch(withoutUsage);
    },
  };
}

function sessionOf(
  { defaultId, group }: { readonly defaultId: string; readonly group: string },
  uploadId = defaultId,
): string {
  if (!uploadId.startsWith(group)) throw noSuchUpload(uploadId);
  return uploadId;
}

/** Makes the link's maker the caller. */
async function admit({ links, authorizer }: UploadLinkDeps, { exchange, path }: ApiCall<unknown, unknown>) {
  const { target, maker } = await links.open(path('token'));
  if (target.kind !== 'uploadFile') throw new CairnError('permission_denied', 'this link uploads no file');
  exchange.admitted(authorizer, maker, permissionOfLink(target));
  // `open` has checked the right. This is for the write log, and for the rechecks during the upload.
  if (exchange.method === 'PUT' || exchange.method === 'POST') authorizeName(exchange.principal, 'write', target.name);
  const terms = [maker.name, target.name, target.bytesMax, target.contentType, target.overwrite];
  const defaultId = `u_${hash('sha256', JSON.stringify(terms)).slice(0, 32)}`;
  return { target, defaultId, group: defaultId.slice(0, groupCharacters) };
}

/** The holder of a link must not learn what a namespace uses, and cannot follow the advice for its owner. */
function withoutUsage(cause: unknown): never {
  if (!(cause instanceof CairnError && cause.code === 'no_space' && cause.subject?.kind === 'namespace')) throw cause;
  throw quotaRefusal(cause.subject.id, 'the file does not fit into the remaining quota', { cause });
}

/** Throws unless the link allows this size and type. Returns the options that the link decides. */
function allowedUpload({ bytesMax, contentType, overwrite }: FileUploadTarget, size: number, type: string | undefined) {
  if (size > bytesMax)
    throw new CairnError('too_large', `this link takes at most ${bytesMax} bytes, but the file has ${size}`);
  if (type && contentType !== undefined && mediaTypeOf(type) !== mediaTypeOf(contentType)) {
    throw invalidParameter('content-type', `must be ${contentType} for this link`);
  }
  return { contentType: contentType ?? type, ifExists: overwrite ? 'version' : 'fail' } as const;
}
