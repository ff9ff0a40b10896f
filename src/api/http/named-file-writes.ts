// PUT and DELETE under /files. They do what the form and the deletion by id do, and respond in the same format.

import { type TSchema, Type } from '@sinclair/typebox';
import { CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { BlobSource } from '../../base/store/blob-store.js';
import { deletesAllVersions } from '../../base/unknown-names.js';
import { isFirstVersion, type StoredFile } from '../../names/file/file-info.js';
import { checkFileName } from '../../names/file/file-name.js';
import type { NamedFiles } from '../../names/file/named-files.js';
import type { UploadOptions } from '../../names/file/pending-version.js';
import { authorizeName } from '../auth/principal.js';
import { hasBodyDigest } from './body-digest.js';
import { blobTag } from './conditions.js';
import { isEncoded } from './decoded-body.js';
import type { Exchange } from './exchange.js';
import { declaredBytes, takeBufferedBody } from './request-body.js';
import { jsonResponse } from './response.js';
import { type ApiRoute, apiRoute, envelopeOf } from './v1/api-route.js';
import { invalidParameter } from './v1/check-shape.js';
import { storedFile, storedFileData } from './v1/file-shapes.js';
import { ifExistsQuery, purgeQuery } from './v1/schemas.js';
import { timedPart } from './v1/timed-part.js';
import { uploadHeaders, uploadOptions } from './v1/upload-options.js';
import { whenFile } from './v1/when-file.js';

const s3Advice = 'this is a call of S3, which has a listener of its own: use the port of --listen s3=HOST:PORT';

export type NamedFileWriter = Pick<NamedFiles, 'upload' | 'deleteByName'>;

export function namedFileWrites(files: NamedFileWriter): ApiRoute[] {
  const put = apiRoute({
    method: 'PUT',
    path: '/files/{name...}',
    need: 'write:name',
    refusedInMaintenance: true,
    inWorkers: 'unlessTracing',
    isConditional: true,
    advise: (exchange) => (isFromS3Client(exchange) ? s3Advice : undefined),
    summary: 'Store the body as a file, or as a new version if the name exists',
    query: Type.Object({
      ...ifExistsQuery,
      'x-id': Type.Optional(Type.String({ description: 'Has no effect. The SDKs of S3 add it' })),
    }),
    takes: 'application/octet-stream',
    gives: 'application/json',
    headers: uploadHeaders,
    data: storedFile as TSchema,
    async handle(call) {
      const { exchange } = call;
      const name = authorizedName(exchange, 'write', call.path('name'));
      const contentType = exchange.header('content-type') || undefined;
      refuseOtherThanContent(exchange, contentType);
      if (isFromS3Client(exchange) && exchange.header('x-amz-copy-source') !== undefined)
        throw new CairnError('invalid_argument', s3Advice);
      const expectedSize = isEncoded(exchange) ? undefined : declaredBytes(exchange);
      // Node's parser delivers a body that has arrived with its head only after the handler has begun.
      await Promise.resolve();
      const options = uploadOptions(call, { ifExists: call.query.if_exists, contentType });
      const file = await storeBody(files, exchange, name, { expectedSize, ...options });
      const headers = { 'cache-control': 'no-store', etag: blobTag(file.manifest) };
      // The chunks of a large file would fill curl's terminal. The libraries need all chunks, but send only small files here.
      const chunks = file.chunks.filter(({ offset }) => offset < protocolLimits.smallFileBytesMax);
      return jsonResponse(isFirstVersion(file) ? 201 : 200, envelopeOf(storedFileData({ ...file, chunks })), headers);
    },
  });
  const remove = apiRoute({
    method: 'DELETE',
    path: '/files/{name...}',
    need: 'delete:name',
    inWorkers: 'unlessTracing',
    isConditional: true,
    advise: () => deletesAllVersions,
    summary: 'Delete a file and all its versions',
    query: Type.Object(purgeQuery),
    async handle({ exchange, path, query, preconditions }) {
      exchange.subjectName = path('name');
      const name = authorizedName(exchange, 'delete', path('name'));
      await files.deleteByName(name, whenFile(preconditions), query.purge);
    },
  });
  return [put, remove];
}

export function storeBody(
  files: Pick<NamedFiles, 'upload'>,
  exchange: Exchange,
  name: string,
  options: UploadOptions,
): Promise<StoredFile> {
  const upload = (source: BlobSource) => files.upload(name, source, options);
  const whole = hasBodyDigest(exchange) ? undefined : takeBufferedBody(exchange, options.expectedSize);
  return whole ? upload(whole) : timedPart(exchange, (body) => upload(body()));
}

function authorizedName({ path, principal }: Exchange, operation: 'write' | 'delete', name: string): string {
  if (path.endsWith('/')) throw invalidParameter('file_name', 'is missing: this URL is that of a folder');
  checkFileName(name);
  authorizeName(principal, operation, name);
  return name;
}

/** An S3 client with the wrong port reaches this route. Only its plain Put means the same here. */
function isFromS3Client(exchange: Exchange): boolean {
  return exchange.header('x-amz-date') !== undefined;
}

/** Such a body would replace the file with something that the client did not mean to store. */
export function refuseOtherThanContent(exchange: Exchange, contentType = ''): void {
  if (exchange.header('content-range') !== undefined) {
    throw invalidParameter('content-range', 'is not supported: send the whole file, or use an upload session');
  }
  if (/^multipart\/form-data\b/i.test(contentType)) {
    throw invalidParameter(
      'content-type',
      'is that of a form: send the file itself, or POST the form to /api/v1/files',
    );
  }
}
