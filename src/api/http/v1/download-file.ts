// GET and HEAD of a file's content, with ranges, preconditions and gzip. The ETag is the manifest's hash, so it does
// not depend on the file's name.

import { constants, createGzip } from 'node:zlib';
import contentDisposition from 'content-disposition';
import type { Random } from '../../../base/random.js';
import type { FileInfo } from '../../../names/file/file-info.js';
import type { OpenFile } from '../../../names/file/open-file.js';
import type { Part } from '../../flow/read-ahead.js';
import { codingWeights } from '../accept-encoding.js';
import { blobTag, lastModified } from '../conditions.js';
import { contentResponse, respondToCondition } from '../content-response.js';
import type { Exchange } from '../exchange.js';
import { type HttpResponse, piecesOf } from '../response.js';
import { inlineManifest } from './inline-manifest.js';
import { throughZlib } from './through-zlib.js';

const contentType = 'application/octet-stream';

export async function downloadFile(exchange: Exchange, random: Random, file: OpenFile): Promise<HttpResponse> {
  const { info } = file;
  const tag = blobTag(info.manifest);
  const manifest = await inlineManifest(exchange, file);
  const headers = {
    etag: tag,
    'last-modified': lastModified(info.modifiedAt, exchange.clock.now()),
    'accept-ranges': 'bytes',
    // A new version can appear at any time.
    'cache-control': 'no-cache',
    'content-disposition': dispositionOf(info),
    'x-content-type-options': 'nosniff',
    vary: 'accept-encoding, origin',
    ...(manifest !== undefined && { 'cairn-manifest': manifest }),
  };
  const unmodified = respondToCondition(exchange, tag, headers, info.modifiedAt);
  if (unmodified !== undefined) return unmodified;
  const skipsGzip = exchange.method === 'HEAD' || exchange.header('range') !== undefined;
  if (!skipsGzip && prefersGzip(exchange.header('accept-encoding') ?? '')) {
    // A different representation of the same content: weak ETag, and no ranges.
    const encoded = {
      'content-type': contentType,
      'content-encoding': 'gzip',
      etag: `W/${tag}`,
      'accept-ranges': 'none',
    };
    const bytes = file.bytes(undefined, { signal: exchange.signal });
    const body = piecesOf(throughZlib(bytes, createGzip({ level: constants.Z_BEST_SPEED })));
    return { status: 200, headers: { ...headers, ...encoded }, body };
  }
  const { parts, ...head } = contentResponse(exchange, random, { size: info.size, tag, contentType, headers });
  return { ...head, body: piecesOf(partsOf(file, parts, exchange.signal)) };
}

/** Makes browsers save the response under the file's name: ASCII in `filename`, the exact name in `filename*`. */
export function dispositionOf({ name }: Pick<FileInfo, 'name'>): string {
  return contentDisposition(name, { fallback: name.replace(/[^\x20-\x7e]/gu, '_') });
}

/**
 * Whether the client ranks gzip above identity, as in `gzip, identity;q=0.5`. Merely accepting gzip is not enough: most
 * clients do so by default, and compressing costs more than sending.
 */
function prefersGzip(header: string): boolean {
  const weights = codingWeights(header);
  const [gzip, identity] = [weights.get('gzip'), weights.get('identity')];
  return gzip !== undefined && identity !== undefined && gzip > identity;
}

async function* partsOf(file: OpenFile, parts: readonly Part[], signal: AbortSignal): AsyncGenerator<Uint8Array> {
  for (const part of parts) {
    if (part instanceof Uint8Array) yield part;
    else if (part.end > part.start) yield* file.bytes(part, { signal, recycles: true });
  }
}
