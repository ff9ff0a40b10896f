// The content of a write, in each of S3's payload modes. It ends only if its size, and every signature and checksum that the request
// states, are right. Otherwise it fails, so nothing commits it.

import { isUtf8 } from 'node:buffer';
import { concatBytes } from '../../base/bytes.js';
import { CairnError } from '../../base/errors.js';
import { kib, mib } from '../../base/units.js';
import { parseXml, type XmlElement } from '../../lib/object-store/s3/xml.js';
import { HeldBytes } from '../flow/held-bytes.js';
import { borrowBody, declaredBytes, holdBody, takeBufferedBody } from '../http/request-body.js';
import type { ResponseHeaders } from '../http/response.js';
import {
  type Checksum,
  type Checksums,
  checksumPrefix,
  checksumsIn,
  createChecksum,
  knownAlgorithm,
  wrongChecksum,
} from './checksums.js';
import { decodeChunks } from './chunked-body.js';
import { S3Error } from './s3-error.js';
import type { WriteRequest } from './write-request.js';

/** A smaller object is collected first, so that a worker stores it with one message. */
const collectedBytesMax = 64 * kib;
/** Enough for 10,000 parts with their checksums, or for 1,000 keys. */
const documentBytesMax = 4 * mib;
/** Two of these match each element, and one each attribute. */
const markup = /<|\/>|=\s*["']/g;
/** Enough for a part with several checksums. */
const markupPerEntryCountMax = 24;

const chunkedModes = [
  'STREAMING-AWS4-HMAC-SHA256-PAYLOAD',
  'STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER',
  'STREAMING-UNSIGNED-PAYLOAD-TRAILER',
];

export interface Payload {
  readonly size: number;
  /** Each piece is valid until the next is requested. */
  readonly pieces: AsyncIterable<Uint8Array>;
  /** The `x-amz-checksum-` values. They are complete and verified once the pieces have ended. */
  readonly checksums: Checksums;
  /** The digests that were computed, by algorithm, once the pieces have ended. */
  readonly digests: ReadonlyMap<string, Buffer>;
}

/** The body of an object or a part. Reads nothing yet. It computes the digests that the request states, and those of `wanted`. */
export function openPayload(request: WriteRequest, wanted: readonly string[] = []): Payload {
  if (request.amz.has('x-amz-copy-source'))
    throw new CairnError('unimplemented', 'x-amz-copy-source must be a header, not a parameter');
  const checksums = checksumsIn(request.amz);
  const { size, pieces, digests } = openBody(request, checksums, wanted);
  if (size === undefined) throw new S3Error('MissingContentLength', 'the request must state its Content-Length');
  return { size, pieces, checksums, digests };
}

/** The whole content if it is small, and otherwise its pieces. */
export async function sourceOf({ size, pieces }: Payload): Promise<Uint8Array | AsyncIterable<Uint8Array>> {
  if (size > collectedBytesMax) return pieces;
  return concatBytes(await Array.fromAsync(pieces, (piece) => Buffer.from(piece)));
}

export function checksumHeaders({ checksums }: Payload): ResponseHeaders {
  return Object.fromEntries(Object.entries(checksums).map(([name, value]) => [checksumPrefix + name, value]));
}

export interface DocumentShape {
  readonly root: string;
  /** Of the parts or keys that it lists. */
  readonly entriesCountMax: number;
}

/** Reads a body of XML, which must have these checksums. */
export async function readDocument(
  request: WriteRequest,
  { root, entriesCountMax }: DocumentShape,
  checksums: Checksums,
): Promise<XmlElement> {
  const { memory, clock } = request.exchange;
  const held = new HeldBytes(memory.messageBudget, clock);
  void request.exchange.whenClosed.then(() => held.release());
  const { pieces } = openBody(request, checksums);
  const bytes = await holdBody(held, pieces, { what: 'the XML', bytesMax: documentBytesMax });
  const text = isUtf8(bytes) ? new TextDecoder().decode(bytes) : '';
  // The parser takes over 100 times the size of an empty element in memory.
  if (
    text
      .matchAll(markup)
      .drop((entriesCountMax + 1) * markupPerEntryCountMax)
      .some(Boolean)
  )
    throw new S3Error('MalformedXML', `the XML has too many elements: it may list at most ${entriesCountMax} entries`);
  try {
    const document = parseXml(text);
    if (document.name === root) return document;
  } catch {}
  throw new S3Error('MalformedXML', `the body must be XML in UTF-8, with the root ${root}`);
}

/** Adds the checksums of the trailers to `checksums`. */
function openBody({ exchange, amz, signed }: WriteRequest, checksums: Checksums, wanted: readonly string[] = []) {
  const mode = amz.get('x-amz-content-sha256') ?? signed?.payloadHash ?? 'UNSIGNED-PAYLOAD';
  const [isChunked, isHash] = [chunkedModes.includes(mode), /^[\da-f]{64}$/i.test(mode)];
  if (!isChunked && !isHash && mode !== 'UNSIGNED-PAYLOAD')
    throw new CairnError('invalid_argument', `x-amz-content-sha256 is not supported: ${JSON.stringify(mode)}`);
  const [announced, decodedSize] = [amz.get('x-amz-trailer'), amz.get('x-amz-decoded-content-length')];
  if (!isChunked && (announced !== undefined || /aws-chunked/i.test(exchange.header('content-encoding') ?? '')))
    throw new S3Error('InvalidRequest', 'a body in aws-chunked needs an x-amz-content-sha256 of STREAMING-…');
  if (decodedSize !== undefined && !/^\d{1,15}$/.test(decodedSize))
    throw new CairnError('invalid_argument', 'x-amz-decoded-content-length must be a number');
  const md5 = exchange.header('content-md5');
  if (md5 !== undefined && !/^[a-z\d+/]{22}==$/i.test(md5))
    throw new S3Error('InvalidDigest', 'Content-MD5 must be an MD5 in base64');
  const size = decodedSize === undefined ? (isChunked ? undefined : declaredBytes(exchange)) : Number(decodedSize);
  const trailed =
    announced?.split(',').map((name) => knownAlgorithm(name.trim().replace(/^x-amz-checksum-/i, ''))) ?? [];
  const algorithms = new Set([
    ...Object.keys(checksums),
    ...trailed,
    ...wanted,
    ...(md5 ? ['md5'] : []),
    ...(isHash ? ['sha256'] : []),
  ]);
  const digests = new Map<string, Buffer>();

  async function* verified(): AsyncGenerator<Uint8Array> {
    const sums = new Map<string, Checksum>();
    for (const algorithm of algorithms) sums.set(algorithm, await createChecksum(algorithm));
    const trailers = new Map<string, string>();
    const verify = mode.includes('UNSIGNED') ? undefined : signed?.verifyChunk;
    let received = 0;
    const whole = takeBufferedBody(exchange, declaredBytes(exchange));
    const body = whole ? [whole] : borrowBody(exchange);
    for await (const piece of isChunked ? decodeChunks(body, { verify, trailers }) : body) {
      received += piece.length;
      if (received > (size ?? received)) throw new S3Error('IncompleteBody', `the content exceeds its ${size} bytes`);
      for (const sum of sums.values()) sum.update(piece);
      yield piece;
    }
    if (received < (size ?? 0)) throw new S3Error('IncompleteBody', `the content has ${received} of its ${size} bytes`);
    for (const [algorithm, sum] of sums) digests.set(algorithm, sum.digest());
    if (isHash && digests.get('sha256')!.toString('hex') !== mode.toLowerCase())
      throw new S3Error('XAmzContentSHA256Mismatch', 'the content does not have the SHA-256 in x-amz-content-sha256');
    if (trailers.size !== trailed.length || !trailed.every((algorithm) => trailers.has(checksumPrefix + algorithm)))
      throw new S3Error('MalformedTrailerError', 'the trailers are not those that x-amz-trailer announces');
    const late = checksumsIn(trailers);
    for (const [algorithm, stated] of [checksums, late, md5 ? { md5 } : {}].flatMap(Object.entries<string>)) {
      const value = digests.get(algorithm)!.toString('base64');
      if (value !== stated) throw wrongChecksum(algorithm, stated, value);
    }
    Object.assign(checksums, late);
  }
  return { size, pieces: verified(), digests };
}
