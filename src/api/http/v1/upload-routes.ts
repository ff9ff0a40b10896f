// Routes for resumable uploads. A session's offset counts its durable bytes. A part may have any length up to the
// session's `chunk_size`, which is unrelated to the chunks of the store.

import { type Static, Type } from '@sinclair/typebox';
import { formatTime } from '../../../base/clock.js';
import { fileLimits } from '../../../base/limits/file.js';
import { crc32 } from '../../../base/node/crc32.js';
import { formatChecksum } from '../../../format/chunk/chunk.js';
import type { NamedFiles } from '../../../names/file/named-files.js';
import type { CreateUploadOptions, UploadSessions } from '../../../names/file/session/upload-sessions.js';
import type { UploadInfo } from '../../../names/file/upload-rows.js';
import { namespacesOf } from '../../auth/grants.js';
import { authorizeName } from '../../auth/principal.js';
import {
  authorizeUpload,
  forSessions,
  seesUploadedContent,
  sessionRights,
  visibleUpload,
} from '../../auth/upload-access.js';
import { writerOf } from '../../auth/writers.js';
import { hasBodyDigest } from '../body-digest.js';
import { checkOf, type Preconditions } from '../conditions.js';
import { isEncoded } from '../decoded-body.js';
import type { Exchange } from '../exchange.js';
import { declaredBytes } from '../request-body.js';
import { type ApiRoute, apiRoute, dataTag } from './api-route.js';
import { invalidParameter } from './check-shape.js';
import { expiringData, pageOf, receivedChunk, storedFile, storedFileData } from './file-shapes.js';
import { chunksQuery, count, ifExistsQuery, oneOf, pageData, pageQuery, s3Headers, time } from './schemas.js';
import { timedPart } from './timed-part.js';
import { sessionOptions, uploadHeaders, uploadOptions } from './upload-options.js';

export interface UploadRoutesDeps {
  readonly uploads: UploadSessions;
  readonly files: Pick<NamedFiles, 'expiring'>;
}

export interface UploadPartDeps {
  readonly uploads: Pick<UploadSessions, 'originOf' | 'info' | 'append'>;
}

const ifExists = oneOf(['version', 'fail']);
export const sender = Type.String({ minLength: 1, maxLength: fileLimits.uploadSenderCharactersMax });

const restored = Type.Literal('true', {
  description: 'For a day, a keep rule spares the versions that this one displaces',
});

export const senderQuery = {
  sender: Type.Optional(
    Type.String({ ...sender, description: 'Fail with a conflict unless the last sender had this name' }),
  ),
};

export const copyOf = Type.Object(
  { upload_id: Type.String(), uploaded_size: count, sender: Type.Optional(Type.Union([sender, Type.Null()])) },
  {
    description:
      'An upload of the same file. If it is still in this state, the new one begins with a copy of its bytes',
  },
);

export function readCopyOf(given: Static<typeof copyOf> | undefined): CreateUploadOptions['copyOf'] {
  return given && { uploadId: given.upload_id, offset: given.uploaded_size, sender: given.sender ?? undefined };
}

export const uploadSession = Type.Object(
  {
    upload_id: Type.String(),
    file_name: Type.String(),
    file_size: count,
    uploaded_size: Type.Integer({
      minimum: 0,
      description: 'Bytes durably stored, which is the offset of the next part',
    }),
    chunk_size: Type.Union([count, Type.Null()], {
      description: 'Maximum size of one part in bytes; null if unlimited',
    }),
    created_at: time,
    expires_at: time,
    if_exists: ifExists,
    content_type: Type.Union([Type.String(), Type.Null()]),
    sender: Type.Union([sender, Type.Null()], {
      description: 'Name given by the last client that created or appended to the upload; null if it gave none',
    }),
    copies: Type.Union([count, Type.Null()], {
      description: 'Minimum number of replicas for the uploaded data; null for a majority',
    }),
    copied_from: Type.Union([Type.String(), Type.Null()], {
      description: 'The upload with whose bytes this one began',
    }),
    names_chunks: Type.Boolean({
      description: 'A part was a delta, which may have named stored chunks',
    }),
    part_crc32: Type.Optional(
      Type.Integer({ minimum: 0, description: 'In the response to a part: the CRC-32 of its bytes, after decoding' }),
    ),
  },
  { $id: 'UploadSession' },
);

export function uploadRoutes(deps: UploadRoutesDeps): ApiRoute[] {
  return [...unauthorizedUploadRoutes(deps).map((route) => authorized(deps, route)), uploadPartRoute(deps)];
}

/** The routes but that of a part. Those of one session do not check the name of its file. */
export function unauthorizedUploadRoutes(deps: UploadRoutesDeps): ApiRoute[] {
  return [...sessionRoutes(deps), ...partRoutes(deps)];
}

/** Makes a route of one session check the name of its file first. */
function authorized({ uploads }: Pick<UploadPartDeps, 'uploads'>, route: ApiRoute): ApiRoute {
  if (!route.path.includes('{upload_id}')) return route;
  return {
    ...route,
    async handle(call) {
      await authorizeUpload(uploads, call.exchange.principal, route.need, call.path('upload_id'));
      return route.handle(call);
    },
  };
}

function sessionRoutes({ uploads }: UploadRoutesDeps): ApiRoute[] {
  return [
    apiRoute({
      method: 'POST',
      path: '/api/v1/uploads/check',
      need: 'write:name',
      summary: 'Check that a file of this size fits into the quotas of its name now; reserves nothing',
      body: Type.Object({ file_name: Type.String(), file_size: count }),
      async handle({ body, exchange }) {
        // The write log must not list the name.
        const { writes: _, ...caller } = exchange.principal;
        authorizeName(caller, 'write', body.file_name);
        await uploads.checkQuota(body.file_name, body.file_size);
      },
    }),
    apiRoute({
      method: 'POST',
      path: '/api/v1/uploads',
      need: 'write:name',
      refusedInMaintenance: true,
      summary: 'Start a resumable upload',
      headers: uploadHeaders,
      body: Type.Object({
        file_name: Type.String(),
        file_size: Type.Integer({ minimum: 0 }),
        chunk_size: Type.Optional(Type.Integer({ minimum: 1 })),
        content_type: Type.Optional(Type.String()),
        s3_headers: s3Headers,
        if_exists: Type.Optional(ifExists),
        sender: Type.Optional(sender),
        copy_of: Type.Optional(copyOf),
      }),
      data: uploadSession,
      async handle({ body, exchange }) {
        authorizeName(exchange.principal, 'write', body.file_name);
        const source = readCopyOf(body.copy_of);
        // The creator of a copy gets its digests.
        const mayCopy = source && (await seesUploadedContent(uploads, exchange.principal, source.uploadId));
        const options = {
          partBytesMax: body.chunk_size,
          sender: body.sender,
          copyOf: mayCopy ? source : undefined,
          rights: sessionRights(exchange.principal),
          ...sessionOptions(exchange, {
            ifExists: body.if_exists,
            contentType: body.content_type,
            s3Headers: body.s3_headers,
          }),
        };
        return sessionData(await uploads.create(body.file_name, body.file_size, options));
      },
    }),
    apiRoute({
      method: 'GET',
      path: '/api/v1/uploads',
      need: 'read:report',
      summary: 'List unfinished uploads',
      query: Type.Object({
        ...pageQuery,
        file_name: Type.Optional(Type.String({ description: 'Only the uploads of this file' })),
      }),
      data: Type.Object({ ...pageData, uploads: Type.Array(uploadSession) }),
      async handle({ exchange, query: { page, page_size: pageSize, file_name: name } }) {
        const within = namespacesOf(forSessions(exchange.principal), 'read');
        const found = await uploads.list({ page, pageSize, name, within });
        return { ...pageOf(found), uploads: found.items.map(sessionData) };
      },
    }),
    apiRoute({
      method: 'GET',
      path: '/api/v1/uploads/{upload_id}',
      need: 'resume:name',
      summary: "Get an upload's progress",
      data: uploadSession,
      handle: async ({ path }) => sessionData(await uploads.info(path('upload_id'))),
    }),
    apiRoute({
      method: 'DELETE',
      path: '/api/v1/uploads/{upload_id}',
      need: 'write:name',
      isConditional: true,
      summary: 'Abort an upload',
      query: Type.Object(senderQuery),
      async handle({ path, query, preconditions }) {
        await uploads.abort(path('upload_id'), { sender: query.sender, when: whenUpload(preconditions) });
      },
    }),
  ];
}

function partRoutes({ files, uploads }: UploadRoutesDeps): ApiRoute[] {
  return [
    apiRoute({
      method: 'GET',
      path: '/api/v1/uploads/{upload_id}/chunks',
      need: 'read:report',
      summary: 'List the sizes and checksums of the chunks received so far, in order',
      query: Type.Object(chunksQuery),
      data: Type.Object({ ...pageData, chunks: Type.Array(receivedChunk) }),
      async handle({ exchange, path, query: { page, page_size: pageSize } }) {
        const found = await uploads.chunks(path('upload_id'), { page, pageSize }, writerOf(exchange.principal));
        const chunks = found.items.map((chunk) => ({ size: chunk.size, checksum: formatChecksum(chunk) }));
        return { ...pageOf(found), chunks };
      },
    }),
    apiRoute({
      method: 'POST',
      path: '/api/v1/uploads/{upload_id}/complete',
      need: 'write:name',
      refusedInMaintenance: true,
      isConditional: true,
      summary: 'Complete an upload and create its file; retries within a day return the same result',
      query: Type.Object({ ...ifExistsQuery, ...senderQuery, restored: Type.Optional(restored) }),
      headers: uploadHeaders,
      data: storedFile,
      async handle(call) {
        const options = uploadOptions(call, { ifExists: call.query.if_exists, contentType: undefined });
        const [{ sender }, isRestored] = [call.query, call.query.restored !== undefined];
        const file = await uploads.complete(call.path('upload_id'), { sender, isRestored, ...options });
        return {
          ...storedFileData(visibleUpload(call.exchange.principal, file, options)),
          ...expiringData(isRestored ? await files.expiring(file) : undefined),
        };
      },
    }),
  ];
}

export function uploadPartRoute({ uploads }: UploadPartDeps): ApiRoute {
  const route = apiRoute({
    method: 'PUT',
    path: '/api/v1/uploads/{upload_id}',
    need: 'write:name',
    refusedInMaintenance: true,
    inWorkers: 'unlessTracing',
    isConditional: true,
    summary: 'Append the next part to an upload',
    query: Type.Object({
      offset: Type.Integer({ minimum: 0, description: 'Byte offset of the part; must equal uploaded_size' }),
      sender: Type.Optional(
        Type.String({ ...sender, description: 'A name that the client chooses to identify itself' }),
      ),
      after: Type.Optional(
        Type.String({ ...sender, description: 'Fail with a conflict unless the previous sender had this name' }),
      ),
    }),
    takes: 'application/octet-stream',
    data: uploadSession,
    async handle({ exchange, path, query: { offset, ...senders }, preconditions }) {
      return timedPart(exchange, async (part) => {
        const session = await uploads.info(path('upload_id'));
        refuseLongPart(exchange, session, offset);
        const options = {
          ...senders,
          isAtomic: hasBodyDigest(exchange),
          signal: exchange.signal,
          when: whenUpload(preconditions),
        };
        let checksum = 0;
        async function* checksummed(pieces: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
          for await (const piece of pieces) {
            checksum = crc32(piece, checksum);
            yield piece;
          }
        }
        const appended = await uploads.append(session.uploadId, offset, checksummed(part()), options);
        return { part_crc32: checksum, ...sessionData(appended) };
      });
    },
  });
  return authorized({ uploads }, route);
}

/** Checks a request's preconditions against the ETag that GET returns for the upload. */
export function whenUpload(preconditions: Preconditions | undefined) {
  return checkOf(preconditions, (current: UploadInfo) => [dataTag(sessionData(current))]);
}

/** Rejects an oversized part by its declared length, before reading it. */
function refuseLongPart(exchange: Exchange, { size, partBytesMax = size }: UploadInfo, offset: number): void {
  if (isEncoded(exchange)) return;
  const bytes = declaredBytes(exchange) ?? 0;
  if (bytes > partBytesMax) throw invalidParameter('chunk_size', `is ${partBytesMax}, but the part has ${bytes} bytes`);
  if (offset + bytes > size) throw invalidParameter('file_size', `is ${size}, but the part ends at ${offset + bytes}`);
}

export function sessionData(info: UploadInfo): Static<typeof uploadSession> {
  return {
    upload_id: info.uploadId,
    file_name: info.name,
    file_size: info.size,
    uploaded_size: info.offset,
    chunk_size: info.partBytesMax ?? null,
    created_at: formatTime(info.createdAt),
    expires_at: formatTime(info.expiresAt),
    if_exists: info.ifExists,
    content_type: info.contentType ?? null,
    sender: info.sender ?? null,
    copies: info.copiesMin ?? null,
    copied_from: info.copiedFrom ?? null,
    names_chunks: info.namesChunks,
  };
}
