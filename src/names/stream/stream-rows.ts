// The metadata rows of streams (docs/reference/formats.md, "Streams in the metadata"). A stream's row changes when it
// starts, ends and is settled. Until it is settled it also has a tail row, which changes with every append.

import { type BlobHash, formatHash, parseHash } from '../../base/digest.js';
import { decodeWriter, encodeWriter, type Writer } from '../../base/names/writer.js';
import { decodeJsonRow, encodeJsonRow } from '../../meta/json-row.js';
import { textKey } from '../../meta/keys.js';
import type { Run } from './piece-runs.js';
import { type RecordMark, totalLength } from './stream-record.js';

export interface StreamRow {
  readonly key: string;
  /** Unique per stream, even if a key is reused. */
  readonly id: string;
  readonly contentType: string;
  /** Milliseconds since the Unix epoch, like all times here. */
  readonly startedAt: number;
  /** Undefined while it is live. */
  readonly over?: { readonly at: number; readonly size: number } | undefined;
  /** The blob with the whole stream, once it is settled. */
  readonly blob?: BlobHash | undefined;
  /** The caller that created the stream, until another one opens it for writing. */
  readonly soleWriter?: Writer | undefined;
}

export interface StreamTail {
  readonly key: string;
  readonly id: string;
  /** `removed`: the stream's row is deleted, and its pieces are being deleted. */
  readonly state: 'live' | 'over' | 'removed';
  /** The stream's size in bytes. */
  readonly end: number;
  /** The node that last wrote the tail. */
  readonly nodeId: string;
  /** The name of the last publisher, chosen by itself or by the server. An atomic append clears it. */
  readonly publisher?: string | undefined;
  readonly changedAt: number;
  /** Average bits per second as of `changedAt`. */
  readonly bitRate: number;
  /** The byte range of the latest metadata record. */
  readonly metadata?: { readonly start: number; readonly end: number } | undefined;
  readonly runs: readonly Run[];
}

/** Consecutive records that were stored together or merged later. */
export interface StreamPiece {
  readonly start: number;
  readonly end: number;
  readonly marks: readonly RecordMark[];
  /** Contains the piece's bytes, possibly after those of earlier pieces. */
  readonly blob: BlobHash;
  /** The stream offset of the blob's first byte. */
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
  /** Keyed by end offset, so that the first key after an offset belongs to the piece that contains it. */
  piece: (id: string, end: number) => textKey(`stream/piece/${id}/${hex16(end)}`),
};

interface StreamJson extends Omit<StreamRow, 'blob' | 'soleWriter'> {
  readonly by?: unknown;
  readonly blob?: string | undefined;
}

export function encodeStream({ blob, soleWriter, ...row }: StreamRow): Uint8Array {
  return encodeJsonRow({
    ...row,
    by: encodeWriter(soleWriter),
    ...(blob && { blob: formatHash(blob) }),
  } satisfies StreamJson);
}

export function decodeStream(value: Uint8Array): StreamRow {
  const { blob, by, ...row } = decodeJsonRow(value) as StreamJson;
  return { ...row, soleWriter: decodeWriter(by), ...(blob !== undefined && { blob: parseHash(blob) }) };
}

export function encodeTail(tail: StreamTail): Uint8Array {
  return encodeJsonRow(tail);
}

export function decodeTail(value: Uint8Array): StreamTail {
  return decodeJsonRow(value) as StreamTail;
}

interface PieceJson {
  readonly blob: string;
  /** The piece's offset in the blob; absent if 0. */
  readonly skip?: number;
  /** Two numbers per record: its length, and its timestamp as a delta from the previous record. */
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
