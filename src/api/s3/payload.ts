// The content of a write, in each of S3's payload modes. It ends only if its size, and every signature and checksum that the request
// states, are right. Otherwise it fails, so nothing commits it.

import { isUtf8 } from 'node:buffer';
import type { Eventual } from '../../base/async/eventual.js';
import { concatBytes } from '../../base/bytes.js';
import { CairnError } from '../../base/errors.js';
import { kib, mib } from '../../base/units.js';
import { parseXml, type XmlElement } from '../../lib/object-store/s3/xml.js';
import { HeldBytes } from '../flow/held-bytes.js';
import { readBatches } from '../http/body-batches.js';
import type { Exchange } from '../http/exchange.js';
import { borrowBody, declaredBytes, holdBody, takeBufferedBody } from '../http/request-body.js';
import type { ResponseHeaders } from '../http/response.js';
import {
  type Checksum,
  type Checksums,
  checksumPrefix,
  checksumsIn,
  createChecksum,
  headerOfAlgorithm,
  knownAlgorithm,
  wrongChecksum,
} from './checksums.js';
import { decodeChunks } from './chunked-body.js';
import { S3Error } from './s3-error.js';
import type { VerifyChunk } from './signature.js';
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
  /** In place of `pieces`: all of the content, in memory. */
  whole(): Promise<Uint8Array>;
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
  const body = new VerifiedBody(request, checksums, wanted);
  if (body.size === undefined) throw new S3Error('MissingContentLength', 'the request must state its Content-Length');
  return body as Payload;
}

/** The whole content if it is small, and otherwise its pieces. */
export function sourceOf(payload: Payload): Eventual<Uint8Array | AsyncIterable<Uint8Array>> {
  return payload.size > collectedBytesMax ? payload.pieces : payload.whole();
}

export function checksumHeaders({ checksums }: Payload): ResponseHeaders {
  const headers: Record<string, string> = {};
  for (const algorithm in checksums) headers[headerOfAlgorithm.get(algorithm)!] = checksums[algorithm]!;
  return headers;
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
  const { pieces } = new VerifiedBody(request, checksums, []);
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

/** Adds the checksums of the trailers to `checksums`. It can be read once. */
class VerifiedBody implements Omit<Payload, 'size'> {
  readonly size: number | undefined;
  readonly digests = new Map<string, Buffer>();
  readonly #exchange: Exchange;
  /** Undefined unless the body is in `aws-chunked`. */
  readonly #chunks: { readonly verify: VerifyChunk | undefined; readonly trailers: Map<string, string> } | undefined;
  readonly #sha256: string | undefined;
  readonly #md5: string | undefined;
  /** The algorithms that `x-amz-trailer` announces. */
  readonly #trailed: readonly string[];
  readonly #algorithms: Set<string>;
  readonly #sums = new Map<string, Checksum>();
  #received = 0;

  constructor(
    { exchange, amz, signed }: WriteRequest,
    readonly checksums: Checksums,
    wanted: readonly string[],
  ) {
    const mode = amz.get('x-amz-content-sha256') ?? signed?.payloadHash ?? 'UNSIGNED-PAYLOAD';
    const isChunked = chunkedModes.includes(mode);
    const isHash = !isChunked && mode !== 'UNSIGNED-PAYLOAD';
    if (isHash && !/^[\da-f]{64}$/i.test(mode))
      throw new CairnError('invalid_argument', `x-amz-content-sha256 is not supported: ${JSON.stringify(mode)}`);
    const [announced, decodedSize] = [amz.get('x-amz-trailer'), amz.get('x-amz-decoded-content-length')];
    if (!isChunked && (announced !== undefined || exchange.header('content-encoding')?.match(/aws-chunked/i)))
      throw new S3Error('InvalidRequest', 'a body in aws-chunked needs an x-amz-content-sha256 of STREAMING-…');
    if (decodedSize !== undefined && !/^\d{1,15}$/.test(decodedSize))
      throw new CairnError('invalid_argument', 'x-amz-decoded-content-length must be a number');
    this.#md5 = exchange.header('content-md5');
    if (this.#md5 !== undefined && !/^[a-z\d+/]{22}==$/i.test(this.#md5))
      throw new S3Error('InvalidDigest', 'Content-MD5 must be an MD5 in base64');
    this.size = decodedSize === undefined ? (isChunked ? undefined : declaredBytes(exchange)) : Number(decodedSize);
    this.#exchange = exchange;
    if (isChunked)
      this.#chunks = { verify: mode.includes('UNSIGNED') ? undefined : signed?.verifyChunk, trailers: new Map() };
    this.#trailed =
      announced?.split(',').map((name) => knownAlgorithm(name.trim().replace(/^x-amz-checksum-/i, ''))) ?? [];
    this.#algorithms = new Set([...Object.keys(checksums), ...this.#trailed, ...wanted]);
    if (this.#md5 !== undefined) this.#algorithms.add('md5');
    if (!isHash) return;
    this.#sha256 = mode.toLowerCase();
    this.#algorithms.add('sha256');
  }

  get pieces(): AsyncIterable<Uint8Array> {
    return this.#read();
  }

  async whole(): Promise<Uint8Array> {
    const bytes = this.#chunks ? undefined : takeBufferedBody(this.#exchange, declaredBytes(this.#exchange));
    if (bytes === undefined) return concatBytes(await Array.fromAsync(this.#read(), (piece) => Buffer.from(piece)));
    await this.#begin();
    this.#add(bytes);
    this.#end();
    return bytes;
  }

  async *#read(): AsyncGenerator<Uint8Array> {
    await this.#begin();
    const body = this.#sentPieces();
    for await (const piece of this.#chunks ? decodeChunks(body, this.#chunks) : body) {
      this.#add(piece);
      yield piece;
    }
    this.#end();
  }

  #sentPieces(): Iterable<Uint8Array> | AsyncIterable<Uint8Array> {
    const exchange = this.#exchange;
    const declared = declaredBytes(exchange);
    if (declared === undefined || declared > collectedBytesMax) return readBatches(exchange, declared);
    const whole = takeBufferedBody(exchange, declared);
    return whole ? [whole] : borrowBody(exchange);
  }

  async #begin(): Promise<void> {
    for (const algorithm of this.#algorithms) {
      const sum = createChecksum(algorithm);
      this.#sums.set(algorithm, sum instanceof Promise ? await sum : sum);
    }
  }

  #add(piece: Uint8Array): void {
    this.#received += piece.length;
    if (this.#received > (this.size ?? Infinity))
      throw new S3Error('IncompleteBody', `the content exceeds its ${this.size} bytes`);
    for (const sum of this.#sums.values()) sum.update(piece);
  }

  #end(): void {
    const { size = 0, digests } = this;
    if (this.#received < size)
      throw new S3Error('IncompleteBody', `the content has ${this.#received} of its ${size} bytes`);
    this.#sums.forEach((sum, algorithm) => void digests.set(algorithm, sum.digest()));
    if (this.#sha256 !== undefined && digests.get('sha256')!.toHex() !== this.#sha256)
      throw new S3Error('XAmzContentSHA256Mismatch', 'the content does not have the SHA-256 in x-amz-content-sha256');
    const late = this.#chunks && this.#checksumsOf(this.#chunks.trailers);
    this.#verify(this.checksums);
    if (late !== undefined) this.#verify(late);
    if (this.#md5 !== undefined) this.#verify({ md5: this.#md5 });
    Object.assign(this.checksums, late);
  }

  #checksumsOf(trailers: ReadonlyMap<string, string>): Checksums {
    const trailed = this.#trailed;
    if (trailers.size !== trailed.length || !trailed.every((algorithm) => trailers.has(checksumPrefix + algorithm)))
      throw new S3Error('MalformedTrailerError', 'the trailers are not those that x-amz-trailer announces');
    return checksumsIn(trailers);
  }

  #verify(stated: Checksums): void {
    for (const algorithm in stated) {
      const value = this.digests.get(algorithm)!.toString('base64');
      if (value !== stated[algorithm]) throw wrongChecksum(algorithm, stated[algorithm]!, value);
    }
  }
}
