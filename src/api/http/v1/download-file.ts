// GET and HEAD of a file's content, with ranges, preconditions and compression. The ETag is the manifest's hash, so it does
// not depend on the file's name.

import { basename } from 'node:path/posix';
import { isDeepStrictEqual } from 'node:util';
import { constants, createGzip } from 'node:zlib';
import { encodeExtended } from 'content-disposition';
import { andThen, type Eventual } from '../../../base/async/eventual.js';
import { storeLimits } from '../../../base/limits/store.js';
import type { Random } from '../../../base/random.js';
import type { FileInfo } from '../../../names/file/file-info.js';
import type { OpenFile } from '../../../names/file/open-file.js';
import { readFrames } from '../../flow/compressed-pieces.js';
import { blobTag, lastModified } from '../conditions.js';
import { type Content, contentResponse, respondToCondition } from '../content-response.js';
import { encodedHeaders, responseCoding } from '../encoded-response.js';
import type { Exchange } from '../exchange.js';
import { type ContentRequest, contentBody, isWholeGet, type OpenContent } from '../open-content.js';
import { type HttpResponse, piecesOf, type ResponseHeaders } from '../response.js';
import { throughZlib } from '../through-zlib.js';
import { inlineManifest } from './inline-manifest.js';

/** The response is an attachment, which a browser does not render, unless `more` replaces that header. See `openFileContent`. */
export async function downloadFile(
  exchange: Exchange,
  random: Random,
  file: OpenFile,
  contentType = 'application/octet-stream',
  more: ResponseHeaders = {},
  modifiedAt?: number,
): Promise<HttpResponse> {
  const { info } = file;
  const { content } = await openFileContent(exchange, file, contentType, more, modifiedAt);
  const { tag, headers: plain } = content;
  // An empty file has no piece to make a zstd frame of.
  const coding = more['content-encoding']
    ? undefined
    : responseCoding(exchange, info.size === 0 ? ['gzip'] : ['zstd', 'gzip']);
  const headers = coding === undefined ? plain : encodedHeaders(plain, tag);
  const unmodified = respondToCondition(exchange, tag, headers, content.modifiedAt);
  if (unmodified !== undefined) return unmodified;
  if (coding !== undefined) {
    const { signal } = exchange;
    const encoded =
      coding === 'zstd'
        ? file.bytes(undefined, { signal, readPiece: readFrames })
        : throughZlib(file.bytes(undefined, { signal }), createGzip({ level: constants.Z_BEST_SPEED }));
    return {
      status: 200,
      headers: { 'content-type': contentType, 'content-encoding': coding, ...headers },
      body: piecesOf(encoded),
    };
  }
  const response = contentResponse(exchange, random, content);
  return {
    status: response.status,
    headers: response.headers,
    body: await contentBody(exchange, file, response.parts),
  };
}

/** `more` adds or replaces headers. A request by name passes the name's time as `modifiedAt`. */
export function openFileContent(
  request: ContentRequest,
  source: OpenFile,
  contentType: string,
  more: ResponseHeaders,
  modifiedAt = source.info.modifiedAt,
): Eventual<OpenContent> {
  // The fast path would save nothing beside a long download.
  const bodyBytesMax = isWholeGet(request) ? storeLimits.readBytesMax : undefined;
  return andThen(inlineManifest(request, source), (manifest) => {
    const headers = manifest === undefined ? more : { 'cairn-manifest': manifest, ...more };
    return {
      content: fileContent(source.info, contentType, headers, modifiedAt, request.clock.now()),
      source,
      bodyBytesMax,
    };
  });
}

/** The last description of each version. A worker's cached version is the same object for all its requests. */
const described = new WeakMap<FileInfo, { readonly more: ResponseHeaders; readonly content: Content }>();

function fileContent(
  info: FileInfo,
  contentType: string,
  more: ResponseHeaders,
  modifiedAt: number,
  now: number,
): Content {
  const known = described.get(info);
  const isKnown = known?.content.contentType === contentType && known.content.modifiedAt === modifiedAt;
  if (isKnown && isDeepStrictEqual(known.more, more)) return known.content;
  const { size } = info;
  const tag = blobTag(info.manifest);
  const headers = {
    etag: tag,
    'last-modified': lastModified(modifiedAt, now),
    'accept-ranges': 'bytes',
    // A new version can appear at any time.
    'cache-control': 'no-cache',
    'content-disposition': more['content-disposition'] ?? dispositionOf(info),
    'x-file-id': info.fileId,
    'cairn-file-version': info.version,
    'x-content-type-options': 'nosniff',
    vary: 'accept-encoding, origin',
    ...more,
  };
  const content = { size, tag, modifiedAt, contentType, headers };
  // The date is final a second after the write.
  if (now > modifiedAt + 1000) described.set(info, { more, content });
  return content;
}

/** Makes browsers save the response under the file's name: ASCII in `filename`, the exact name in `filename*`. */
export function dispositionOf({ name }: Pick<FileInfo, 'name'>, type: 'attachment' | 'inline' = 'attachment'): string {
  const exact = basename(name);
  const ascii = exact.replace(/[^\x20-\x7e]/gu, '_');
  // The API always quotes the name, which the package's `create` does not. Browsers decode percent escapes in it.
  const header = `${type}; filename="${ascii.replace(/["\\]/g, '\\$&')}"`;
  return ascii === exact && !/%[0-9a-f]{2}/i.test(exact) ? header : `${header}; filename*=${encodeExtended(exact)}`;
}
