// Many files in one request: uploads with a result for each, and downloads as parts of one answer, with an error in place of
// each file that cannot be read. Both are streams.

import { type Static, Type } from '@sinclair/typebox';
import { CairnError, errorCode } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import { uniqueName } from '../../../base/random.js';
import type { FileService } from '../../../names/file/file-service.js';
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
import { count, errorBody, ifExistsQuery } from './schemas.js';

const uploaded = Type.Object({
  file_name: Type.String(),
  code: Type.Literal(0),
  message: Type.Literal('success'),
  data: storedFile,
});

const refused = Type.Object({ file_name: Type.String(), ...errorBody.properties });

type Result = Static<typeof uploaded> | Static<typeof refused>;
type IfExists = 'version' | 'fail' | undefined;

export function batchRoutes({ files, cluster, random }: FileRoutesDeps): ApiRoute[] {
  return [
    apiRoute({
      method: 'POST',
      path: '/api/v1/files/batch',
      need: 'write',
      summary: 'Store many files, with a result for each in their order',
      query: Type.Object(ifExistsQuery),
      takes: 'multipart/form-data',
      data: Type.Object({
        total: count,
        succeeded: count,
        failed: count,
        results: Type.Array(Type.Union([uploaded, refused])),
      }),
      async handle({ exchange, query }) {
        cluster.refuseWrites();
        const results = await uploadAll(files, exchange, query.if_exists);
        if (results.length === 0) throw noSuchPart('file');
        const succeeded = results.filter(({ code }) => code === 0).length;
        return { total: results.length, succeeded, failed: results.length - succeeded, results };
      },
    }),
    apiRoute({
      method: 'POST',
      path: '/api/v1/files/batch/download',
      need: 'read',
      summary:
        'Many files as parts of one answer, in the order asked for; X-Code of a part is 0, or the number of its error',
      body: Type.Object({
        file_ids: Type.Array(Type.String(), { minItems: 1, maxItems: limits.batchFilesCountMax }),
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

/**
 * Stores the files of a form. Its bytes come one file after the other, but the next file is read while those before it are made
 * durable, so that they share what waiting for the disk costs.
 */
async function uploadAll(files: FileService, exchange: Exchange, ifExists: IfExists): Promise<Result[]> {
  const results: Result[] = [];
  const underWay: Promise<Result>[] = [];
  let chunksLeft: number = limits.uploadChunksListedCountMax;
  /** Names of the files so far, with their ids once they are stored. */
  const names = new Map<string, string | undefined>();
  /** Waits until so many are under way. */
  const settle = async (count: number) => {
    while (underWay.length > count) {
      const result = await underWay.shift()!;
      if ('data' in result) {
        names.set(result.file_name, result.data.file_id);
        // All results together list no more chunks than one upload does.
        const chunks = result.data.chunks.slice(0, chunksLeft);
        const isCut = chunks.length < result.data.chunks.length;
        chunksLeft -= chunks.length;
        results.push(isCut ? { ...result, data: { ...result.data, chunks } } : result);
      } else results.push(result);
    }
  };
  try {
    for await (const part of readFileParts(exchange, limits.batchFilesCountMax)) {
      // Files of one name are stored in their order.
      await settle(names.has(part.fileName) ? 0 : limits.batchFilesInFlightCountMax - 1);
      // Forms often send only the last part of a path, so two files of one name become versions only if the client says so.
      const earlier = ifExists === undefined ? names.get(part.fileName) : undefined;
      if (earlier !== undefined) {
        const refusal = errorOfItem(exchange, repeatedName(part.fileName, earlier));
        results.push({ file_name: part.fileName, ...refusal });
        continue;
      }
      names.set(part.fileName, undefined);
      if (part.whole !== undefined) {
        underWay.push(uploadOne(files, exchange, part, part.whole, ifExists));
        continue;
      }
      await new Promise<void>((received) => {
        const upload = uploadOne(files, exchange, part, untilEnd(part.body, received), ifExists);
        underWay.push(upload);
        void upload.then(() => received());
      });
    }
  } finally {
    await settle(0);
  }
  return results;
}

/** Calls back when all bytes have been read. */
async function* untilEnd(body: AsyncIterable<Uint8Array>, callback: () => void): AsyncGenerator<Uint8Array> {
  yield* body;
  callback();
}

/** Never rejects. */
async function uploadOne(
  files: FileService,
  exchange: Exchange,
  { field, fileName, contentType }: FilePart,
  content: Uint8Array | AsyncIterable<Uint8Array>,
  ifExists: IfExists,
): Promise<Result> {
  try {
    if (field !== 'file') throw noSuchPart('file');
    const file = await files.upload(fileName, content, { ifExists, contentType, signal: exchange.signal });
    return { file_name: fileName, code: 0, message: 'success', data: storedFileData(file) };
  } catch (error) {
    return { file_name: fileName, ...errorOfItem(exchange, error) };
  }
}

function repeatedName(name: string, earlierId: string): CairnError {
  const message = `an earlier file of this form is called ${name}, too; if_exists=version makes this its next version`;
  return new CairnError('already_exists', message, { subject: { kind: 'file', id: earlierId } });
}

/** The result of an item that failed. The call goes on, but an error that is this server's fault still goes to the log. */
function errorOfItem(exchange: Exchange, error: unknown): Static<typeof errorBody> {
  if (isServerFault(errorCode(error))) exchange.fault ??= error;
  const { details, ...rest } = toLumeoError(error, exchange.clock.now());
  return { ...rest, details: { ...details } as Static<typeof errorBody>['details'] };
}

async function* batchPieces(
  files: FileService,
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

/** One part: the file, or an error in its place. Once the file's bytes have begun, a failure breaks off the whole answer. */
async function* filePieces(
  files: FileService,
  exchange: Exchange,
  fileId: string,
  start: string,
): AsyncGenerator<Uint8Array> {
  let bytes: AsyncGenerator<Uint8Array> | undefined;
  try {
    let first: IteratorResult<Uint8Array>;
    try {
      const file = await files.open(fileId);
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
