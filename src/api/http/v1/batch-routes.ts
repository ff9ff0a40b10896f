// Streaming batch upload and download of files. Each file succeeds or fails individually.

import { type Static, Type } from '@sinclair/typebox';
import { CairnError, errorCode } from '../../../base/errors.js';
import { callLimits } from '../../../base/limits/call.js';
import { fileLimits } from '../../../base/limits/file.js';
import { uniqueName } from '../../../base/random.js';
import type { NamedFiles } from '../../../names/file/named-files.js';
import type { VersionOptions } from '../../../names/file/version-options.js';
import { refusalMark } from '../../audit/audit-entry.js';
import { openFileAs } from '../../auth/file-access.js';
import { authorizeName } from '../../auth/principal.js';
import { isServerFault, toLumeoError } from '../../common/error-map.js';
import { blobTag } from '../conditions.js';
import type { Exchange } from '../exchange.js';
import { type HttpResponse, piecesOf } from '../response.js';
import { type ApiRoute, apiRoute } from './api-route.js';
import { dispositionOf } from './download-file.js';
import type { FileRoutesDeps } from './file-routes.js';
import { storedFile, storedFileData } from './file-shapes.js';
import { inlineManifest } from './inline-manifest.js';
import { type FilePart, noSuchPart, readFileParts } from './multipart-body.js';
import { count, errorBody, formFile, ifExistsQuery } from './schemas.js';
import { uploadHeaders, uploadOptions } from './upload-options.js';

const uploaded = Type.Object({
  file_name: Type.String(),
  code: Type.Literal(0),
  message: Type.Literal('success'),
  data: storedFile,
});

const refused = Type.Object({ file_name: Type.String(), ...errorBody.properties });

type Result = Static<typeof uploaded> | Static<typeof refused>;

type Uploader = Pick<NamedFiles, 'upload'>;

export interface BatchUploadDeps {
  readonly files: Uploader;
}

export function batchUploadRoute({ files }: BatchUploadDeps): ApiRoute {
  return apiRoute({
    method: 'POST',
    path: '/api/v1/files/batch',
    need: 'write:name',
    refusedInMaintenance: true,
    inWorkers: 'unlessTracing',
    summary: 'Upload several files; the response lists one result per file, in request order',
    query: Type.Object(ifExistsQuery),
    takes: 'multipart/form-data',
    form: Type.Object({ file: Type.Array(formFile) }),
    data: Type.Object({
      total: count,
      succeeded: count,
      failed: count,
      results: Type.Array(Type.Union([uploaded, refused])),
    }),
    headers: uploadHeaders,
    async handle(call) {
      const options = uploadOptions(call, { ifExists: call.query.if_exists, contentType: undefined });
      const results = await uploadAll(files, call.exchange, options);
      if (results.length === 0) throw noSuchPart('file');
      const succeeded = results.filter(({ code }) => code === 0).length;
      return { total: results.length, succeeded, failed: results.length - succeeded, results };
    },
  });
}

export function batchRoutes({ files, random }: FileRoutesDeps): ApiRoute[] {
  return [
    batchUploadRoute({ files }),
    apiRoute({
      method: 'POST',
      path: '/api/v1/files/batch/download',
      need: 'read:name',
      summary:
        'Download several files as a multipart response, in request order; the X-Code header of each part is 0 or an error code',
      body: Type.Object({
        file_ids: Type.Array(Type.String(), { minItems: 1, maxItems: callLimits.batchFilesCountMax }),
      }),
      gives: 'multipart/mixed',
      handle({ exchange, body }): HttpResponse {
        const boundary = uniqueName(random);
        const pieces = batchPieces(files, exchange, body.file_ids, boundary);
        const headers = { 'content-type': `multipart/mixed; boundary=${boundary}`, 'cache-control': 'no-store' };
        return { status: 200, headers, body: piecesOf(pieces) };
      },
    }),
  ];
}

/** Stores a form's files, reading the next while earlier ones are being made durable, so that they share fsyncs. */
async function uploadAll(files: Uploader, exchange: Exchange, options: VersionOptions): Promise<Result[]> {
  const { ifExists, idempotencyKey } = options;
  const results: Result[] = [];
  const inFlight: Promise<Result>[] = [];
  let chunksLeft: number = fileLimits.uploadChunksListedCountMax;
  /** The names seen so far, with their file ids once stored. */
  const names = new Map<string, string | undefined>();
  /** Waits until at most `count` uploads are in flight. */
  const settle = async (count: number) => {
    while (inFlight.length > count) {
      const result = await inFlight.shift()!;
      if ('data' in result) {
        names.set(result.file_name, result.data.file_id);
        // The whole batch lists no more chunks than a single upload would.
        const chunks = result.data.chunks.slice(0, chunksLeft);
        const isCut = chunks.length < result.data.chunks.length;
        chunksLeft -= chunks.length;
        results.push(isCut ? { ...result, data: { ...result.data, chunks } } : result);
      } else results.push(result);
    }
  };
  try {
    for await (const part of readFileParts(exchange, callLimits.batchFilesCountMax)) {
      // Files with the same name are stored in request order.
      await settle(names.has(part.fileName) ? 0 : callLimits.batchFilesInFlightCountMax - 1);
      // Forms often send only base names, so a repeated name becomes a version only if the client sets `if_exists`.
      const earlier = ifExists === undefined ? names.get(part.fileName) : undefined;
      if (earlier !== undefined) {
        const refusal = errorOfItem(exchange, repeatedName(part.fileName, earlier));
        results.push({ file_name: part.fileName, ...refusal });
        continue;
      }
      names.set(part.fileName, undefined);
      // A name can occur twice, so each file has a key of its own.
      const key = idempotencyKey && `${idempotencyKey}/${results.length + inFlight.length}`;
      const own = { ...options, contentType: part.contentType, idempotencyKey: key };
      if (part.whole !== undefined) {
        inFlight.push(uploadOne(files, exchange, part, part.whole, own));
        continue;
      }
      await new Promise<void>((received) => {
        const upload = uploadOne(files, exchange, part, untilEnd(part.body, received), own);
        inFlight.push(upload);
        void upload.then(() => received());
      });
    }
  } finally {
    await settle(0);
  }
  return results;
}

async function* untilEnd(body: AsyncIterable<Uint8Array>, callback: () => void): AsyncGenerator<Uint8Array> {
  yield* body;
  callback();
}

/** Never rejects. */
async function uploadOne(
  files: Uploader,
  exchange: Exchange,
  { field, fileName }: FilePart,
  content: Uint8Array | AsyncIterable<Uint8Array>,
  options: VersionOptions,
): Promise<Result> {
  try {
    if (field !== 'file') throw noSuchPart('file');
    authorizeName(exchange.principal, 'write', fileName);
    const file = await files.upload(fileName, content, { signal: exchange.signal, ...options });
    return { file_name: fileName, code: 0, message: 'success', data: storedFileData(file) };
  } catch (error) {
    return { file_name: fileName, ...errorOfItem(exchange, error) };
  }
}

function repeatedName(name: string, earlierId: string): CairnError {
  const message = `this form has an earlier file named ${name}; use if_exists=version to store this one as its next version`;
  return new CairnError('already_exists', message, { subject: { kind: 'file', id: earlierId } });
}

/** The result of a failed item. The request continues, but a server fault is still logged. */
function errorOfItem(exchange: Exchange, error: unknown): Static<typeof errorBody> {
  if (isServerFault(errorCode(error))) exchange.fault ??= error;
  exchange.refusal ??= refusalMark(error);
  const { details, ...rest } = toLumeoError(error, exchange.clock.now());
  return { ...rest, details: { ...details } as Static<typeof errorBody>['details'] };
}

async function* batchPieces(
  files: NamedFiles,
  exchange: Exchange,
  fileIds: readonly string[],
  boundary: string,
): AsyncGenerator<Uint8Array> {
  for (const [i, fileId] of fileIds.entries()) {
    const start = `${i === 0 ? '' : '\r\n'}--${boundary}\r\nX-File-Id: ${encodeURIComponent(Buffer.from(fileId).toString())}\r\n`;
    yield* filePieces(files, exchange, fileId, start);
  }
  yield Buffer.from(`\r\n--${boundary}--\r\n`);
}

/** Yields one part: the file, or an error. A failure after the file's first bytes aborts the whole response. */
async function* filePieces(
  files: NamedFiles,
  exchange: Exchange,
  fileId: string,
  start: string,
): AsyncGenerator<Uint8Array> {
  let bytes: AsyncGenerator<Uint8Array> | undefined;
  try {
    let first: IteratorResult<Uint8Array>;
    try {
      const file = await openFileAs(files, exchange.principal, fileId);
      const manifest = await inlineManifest(exchange, file);
      bytes = file.bytes(undefined, { signal: exchange.signal, recycles: true });
      first = await bytes.next();
      const { info } = file;
      const head = `Content-Type: application/octet-stream\r\nContent-Length: ${info.size}\r\nX-Code: 0\r\n`;
      const check = `ETag: ${blobTag(info.manifest)}\r\n${manifest === undefined ? '' : `Cairn-Manifest: ${manifest}\r\n`}`;
      yield Buffer.from(`${start}${head}${check}Content-Disposition: ${dispositionOf(info)}\r\n\r\n`);
    } catch (error) {
      const body = errorOfItem(exchange, error);
      const json = JSON.stringify(body);
      const head = `Content-Type: application/json\r\nContent-Length: ${Buffer.byteLength(json)}\r\n`;
      yield Buffer.from(`${start}${head}X-Code: ${body.code}\r\n\r\n${json}`);
      return;
    }
    if (!first.done) yield first.value;
    yield* bytes;
  } finally {
    await bytes?.return(undefined);
  }
}
