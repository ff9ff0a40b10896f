// Content that a route has opened, whether a digest, a tree, a file's name or a link addresses it. The general handler and the
// GET fast path both read its bytes here.

import type { Eventual } from '../../base/async/eventual.js';
import { BufferScope } from '../../base/node/buffer-scope.js';
import type { ByteRange } from '../../base/range.js';
import type { OpenFile } from '../../names/file/open-file.js';
import { type Part, type PieceSource, ReadAhead, type ReadAheadDeps } from '../flow/read-ahead.js';
import { readParts } from '../flow/read-parts.js';
import { isShort, shortScratchBytes } from '../flow/short-read.js';
import type { Content } from './content-response.js';
import type { Exchange } from './exchange.js';
import { type BodyPieces, piecesOf } from './response.js';

/** An open file or blob. */
export type ContentSource = OpenFile | PieceSource;

export interface OpenContent {
  readonly content: Content;
  /** May be undefined for HEAD. */
  readonly source: ContentSource | undefined;
  /** A longer response is left to the route's handler. */
  readonly bodyBytesMax?: number | undefined;
}

/** What finding a route's content needs of a request. The GET fast path has no `Exchange`. */
export type ContentRequest = Pick<
  Exchange,
  'principal' | 'account' | 'admitted' | 'signal' | 'clock' | 'method' | 'header' | 'query'
>;

/** What streaming needs of a request. */
interface Reader extends Pick<Exchange, 'aborted'> {
  readonly memory: Pick<ReadAheadDeps, 'budget' | 'clock'>;
}

/** Whether the response will have all of the content, unless a condition prevents it. */
export function isWholeGet(request: ContentRequest): boolean {
  return request.method === 'GET' && request.header('range') === undefined;
}

/** Takes ownership of the source. Streams the body unless it is one short range. */
export async function contentBody(
  exchange: Exchange,
  source: ContentSource,
  parts: readonly Part[],
): Promise<Uint8Array | BodyPieces | undefined> {
  if (parts.length === 0) return void (await closeSource(source));
  const range = onlyShortRange(parts);
  if (range === undefined) return streamParts(exchange, source, parts);
  const { size } = 'info' in source ? source.info : source.digest;
  return readShortRange(source, range, exchange.buffers.take(shortScratchBytes(size)));
}

export function closeSource(source: ContentSource | undefined): Promise<void> | undefined {
  return source === undefined || 'info' in source ? undefined : source.close();
}

/** The range, if the body is one short range. */
export function onlyShortRange(parts: readonly Part[]): ByteRange | undefined {
  const part = parts[0];
  return part === undefined || part instanceof Uint8Array || parts.length > 1 || !isShort(part) ? undefined : part;
}

/** Closes the source. The result may be a view of `scratch`. */
export function readShortRange(source: ContentSource, range: ByteRange, scratch: Uint8Array): Eventual<Uint8Array> {
  return 'info' in source ? source.read(range, scratch) : readAndClose(source, range, scratch);
}

async function readAndClose(blob: PieceSource, range: ByteRange, scratch: Uint8Array): Promise<Uint8Array> {
  try {
    return await blob.read(range, scratch);
  } finally {
    await blob.close();
  }
}

/** Closing the body closes the source. */
export function streamParts(reader: Reader, source: ContentSource, parts: readonly Part[]): BodyPieces {
  if ('info' in source) return piecesOf(fileParts(reader, source, parts));
  const { next, close } = piecesOf(blobParts(reader, source, parts));
  return { next, close: () => close().finally(() => source.close()) };
}

async function* fileParts({ memory }: Reader, file: OpenFile, parts: readonly Part[]): AsyncGenerator<Uint8Array> {
  const pieces = (range: ByteRange) => file.bytes(range, { recycles: true });
  if (parts.length === 1) return yield* pieces(parts[0] as ByteRange);
  const release = file.hold();
  try {
    yield* readParts({ size: file.info.size, read: file.read, pieces }, parts, memory.budget);
  } finally {
    release();
  }
}

function blobParts(reader: Reader, blob: PieceSource, parts: readonly Part[]): AsyncGenerator<Uint8Array> {
  // A store that prefetches expects its reads in order.
  if (parts.length === 1 || blob.willRead !== undefined) return readInOrder(reader, blob, parts);
  const pieces = (range: ByteRange) => readInOrder(reader, blob, [range]);
  return readParts({ size: blob.digest.size, read: blob.read.bind(blob), pieces }, parts, reader.memory.budget);
}

async function* readInOrder(reader: Reader, blob: PieceSource, parts: readonly Part[]): AsyncGenerator<Uint8Array> {
  const { budget, clock } = reader.memory;
  const buffers = new BufferScope();
  const pieces = new ReadAhead(blob, parts, reader, { budget, clock, buffers });
  let isComplete = false;
  try {
    for (let piece = await pieces.next(); piece !== undefined; piece = await pieces.next()) yield piece;
    isComplete = !reader.aborted;
  } finally {
    await pieces.settle();
    buffers.end(isComplete);
  }
}
