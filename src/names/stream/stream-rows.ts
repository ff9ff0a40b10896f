// The rows of streams in the metadata (docs/FORMATS.md, "Streams in the metadata"). A stream's own row changes when it begins, when it
// is over, and when its blob has been made. Until then it has a tail, which changes with each piece that is added.

import { type BlobHash, formatHash, parseHash } from '../../base/digest.js';
import { decodeJsonRow, encodeJsonRow } from '../../meta/json-row.js';
import { textKey } from '../../meta/keys.js';
import type { Run } from './piece-runs.js';
import { type RecordMark, totalLength } from './stream-record.js';

export interface StreamRow {
  readonly key: string;
  /** Another one for each stream, also under the same key. */
  readonly id: string;
  readonly contentType: string;
  /** Milliseconds since the Unix epoch, like all times here. */
  readonly startedAt: number;
  /** Undefined while it is live. */
  readonly over?: { readonly at: number; readonly size: number } | undefined;
  /** All of the stream, once it has been made. */
  readonly blob?: BlobHash | undefined;
}

export interface StreamTail {
  readonly key: string;
  readonly id: string;
  /** `removed`: there is no row of the stream any more, and its pieces are going. */
  readonly state: 'live' | 'over' | 'removed';
  /** How many bytes the stream has. */
  readonly end: number;
  /** The node that has written the tail. */
  readonly nodeId: string;
  /** What the publisher calls itself who has written to the stream last; undefined if it has no name. */
  readonly publisher?: string | undefined;
  readonly changedAt: number;
  /** Bits a second at that time, on average. */
  readonly bitRate: number;
  /** Where the latest metadata lies. */
  readonly metadata?: { readonly start: number; readonly end: number } | undefined;
  readonly runs: readonly Run[];
}

/** Records that were stored together, or were joined later. */
export interface StreamPiece {
  readonly start: number;
  readonly end: number;
  readonly marks: readonly RecordMark[];
  /** Has the bytes of the piece, perhaps behind others. */
  readonly blob: BlobHash;
  /** Where in the stream the first byte of the blob lies. */
  readonly blobStart: number;
}

const hex16 = (value: number) => value.toString(16).padStart(16, '0');

export const streamKeys = {
  streams: () => textKey('stream/key/'),
  stream: (key: string) => textKey(`stream/key/${key}`),
  tailsPrefix: 'stream/tail/',
  tail: (id: string) => textKey(`stream/tail/${id}`),
  allPieces: () => textKey('stream/piece/'),
  pieces: (id: string) => textKey(`stream/piece/${id}/`),
  /** `end` is where the piece ends, so that the first key behind an offset is that of the piece which has it. */
  piece: (id: string, end: number) => textKey(`stream/piece/${id}/${hex16(end)}`),
};

interface StreamJson extends Omit<StreamRow, 'blob'> {
  readonly blob?: string | undefined;
}

export function encodeStream({ blob, ...row }: StreamRow): Uint8Array {
  return encodeJsonRow({ ...row, ...(blob && { blob: formatHash(blob) }) } satisfies StreamJson);
}

export function decodeStream(value: Uint8Array): StreamRow {
  const { blob, ...row } = decodeJsonRow(value) as StreamJson;
  return { ...row, ...(blob !== undefined && { blob: parseHash(blob) }) };
}

export function encodeTail(tail: StreamTail): Uint8Array {
  return encodeJsonRow(tail);
}

export function decodeTail(value: Uint8Array): StreamTail {
  return decodeJsonRow(value) as StreamTail;
}

interface PieceJson {
  readonly blob: string;
  /** Bytes of the blob that lie before the piece; absent where there are none. */
  readonly skip?: number;
  /** Of each record its length, and how much later it is than the one before it. */
  readonly records: readonly number[];
  /** Indexes of records that are metadata. */
  readonly metadata?: readonly number[];
}

export function encodePiece({ start, marks, blob, blobStart }: Omit<StreamPiece, 'end'>): Uint8Array {
  const records: number[] = [];
  const metadata: number[] = [];
  let before = 0;
  for (const [at, { length, timestamp, isMetadata }] of marks.entries()) {
    records.push(length, timestamp - before);
    if (isMetadata) metadata.push(at);
    before = timestamp;
  }
  const skip = start - blobStart;
  const optional = { ...(skip > 0 && { skip }), ...(metadata.length > 0 && { metadata }) };
  return encodeJsonRow({ blob: formatHash(blob), records, ...optional } satisfies PieceJson);
}

export function decodePiece(key: Uint8Array, value: Uint8Array): StreamPiece {
  const { blob, skip = 0, records, metadata } = decodeJsonRow(value) as PieceJson;
  const ofMetadata = new Set(metadata);
  const marks: RecordMark[] = [];
  let timestamp = 0;
  for (let at = 0; at < records.length; at += 2) {
    timestamp += records[at + 1]!;
    marks.push({ length: records[at]!, timestamp, isMetadata: ofMetadata.has(at / 2) });
  }
  const end = Number.parseInt(Buffer.from(key).toString().slice(-16), 16);
  const start = end - totalLength(marks);
  return { start, end, marks, blob: parseHash(blob), blobStart: start - skip };
}
