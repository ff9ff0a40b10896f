// GET and HEAD of a file's content, with ranges, preconditions and compression. The ETag is the manifest's hash, so it does
// not depend on the file's name.

import { constants, createGzip } from 'node:zlib';
import contentDisposition from 'content-disposition';
import type { Random } from '../../../base/random.js';
import type { FileInfo } from '../../../names/file/file-info.js';
import { type OpenFile, readHeldIfSlow } from '../../../names/file/open-file.js';
import { readFrames } from '../../flow/compressed-pieces.js';
import type { Part } from '../../flow/read-ahead.js';
import { shortScratchBytes } from '../../flow/short-read.js';
import { blobTag, lastModified } from '../conditions.js';
import { type Content, contentResponse, respondToCondition } from '../content-response.js';
import { encodedHeaders, responseCoding } from '../encoded-response.js';
import type { Exchange } from '../exchange.js';
import { type HttpResponse, piecesOf, type ResponseHeaders } from '../response.js';
import { onlyShortRange } from '../short-range.js';
import { throughZlib } from '../through-zlib.js';
import { inlineManifest } from './inline-manifest.js';

/** The response is an attachment, which a browser does not render, unless `more` replaces that header. */
export async function downloadFile(
  exchange: Exchange,
  random: Random,
  file: OpenFile,
  contentType = 'application/octet-stream',
  more: ResponseHeaders = {},
): Promise<HttpResponse> {
  const { info } = file;
  const manifest = await inlineManifest(exchange, file);
  const content = fileContent(
    exchange,
    info,
    contentType,
    manifest === undefined ? more : { 'cairn-manifest': manifest, ...more },
  );
  const { tag, headers: plain } = content;
  // An empty file has no piece to make a zstd frame of.
  const coding = responseCoding(exchange, info.size === 0 ? ['gzip'] : ['zstd', 'gzip']);
  const headers = coding === undefined ? plain : encodedHeaders(plain, tag);
  const unmodified = respondToCondition(exchange, tag, headers, info.modifiedAt);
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
  const { parts, ...head } = contentResponse(exchange, random, content);
  const range = info.size > 0 ? onlyShortRange(parts) : undefined;
  if (range === undefined) return { ...head, body: piecesOf(partsOf(file, parts, exchange.signal)) };
  const scratch = exchange.buffers.take(shortScratchBytes(info.size));
  return { ...head, body: await readHeldIfSlow(file, range, scratch, exchange.clock) };
}

/** `more` adds or replaces headers. */
export function fileContent(
  { clock }: Pick<Exchange, 'clock'>,
  info: FileInfo,
  contentType: string,
  more: ResponseHeaders,
): Content {
  const { tag, disposition, modified } = described(info);
  const now = clock.now();
  const headers = {
    etag: tag,
    'last-modified': now > info.modifiedAt + 1000 ? modified : lastModified(info.modifiedAt, now),
    'accept-ranges': 'bytes',
    // A new version can appear at any time.
    'cache-control': 'no-cache',
    'content-disposition': disposition,
    'x-file-id': info.fileId,
    'cairn-file-version': info.version,
    'x-content-type-options': 'nosniff',
    vary: 'accept-encoding, origin',
    ...more,
  };
  return { size: info.size, tag, contentType, headers };
}

/** A worker's cached version is the same object for all its requests. */
const descriptions = new WeakMap<FileInfo, Readonly<Record<'tag' | 'disposition' | 'modified', string>>>();

function described(info: FileInfo) {
  let description = descriptions.get(info);
  if (description === undefined) {
    // The date is final a second after the write.
    const modified = lastModified(info.modifiedAt, Number.POSITIVE_INFINITY);
    description = { tag: blobTag(info.manifest), disposition: dispositionOf(info), modified };
    descriptions.set(info, description);
  }
  return description;
}

/** Makes browsers save the response under the file's name: ASCII in `filename`, the exact name in `filename*`. */
export function dispositionOf({ name }: Pick<FileInfo, 'name'>, type: 'attachment' | 'inline' = 'attachment'): string {
  return contentDisposition(name, { type, fallback: name.replace(/[^\x20-\x7e]/gu, '_') });
}

async function* partsOf(file: OpenFile, parts: readonly Part[], signal: AbortSignal): AsyncGenerator<Uint8Array> {
  const release = parts.length > 1 ? file.hold() : undefined;
  try {
    for (const part of parts) {
      if (part instanceof Uint8Array) yield part;
      else if (part.end > part.start) yield* file.bytes(part, { signal, recycles: true });
    }
  } finally {
    release?.();
  }
}
