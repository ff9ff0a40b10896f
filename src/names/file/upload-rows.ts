// How upload sessions lie in the metadata (docs/FORMATS.md, "Upload sessions"): one row for the session itself,
// one for the open nodes of its manifest, and one that says for a while after completion which file it has become.

import type { Chunking } from '../../format/chunk/chunking.js';
import { decodeJsonRow, encodeJsonRow } from '../../meta/json-row.js';
import { textKey } from '../../meta/keys.js';

/** The bytes after the last whole chunk, which are in the staging area. */
export interface TailRow {
  readonly name: string;
  readonly size: number;
  /** CRC-32 of these bytes. */
  readonly checksum: number;
  /** SHA-256 of these bytes, in hex; undefined if an earlier release wrote the row. */
  readonly sha256?: string | undefined;
  /** Hash of a blob with these bytes, for other nodes; undefined where there are none. */
  readonly blob?: string | undefined;
}

/** Times are milliseconds since the Unix epoch. */
export interface UploadRow {
  readonly uploadId: string;
  readonly name: string;
  readonly size: number;
  readonly partBytesMax: number | undefined;
  readonly contentType: string | undefined;
  readonly ifExists: 'version' | 'fail';
  /** The name that the last client to create or continue the session gave itself. */
  readonly sender?: string | undefined;
  readonly metadata?: UploadMetadata | undefined;
  /** On how many nodes all of it must be: see `WriteOptions`. */
  readonly copiesMin?: number | undefined;
  readonly chunking: Chunking;
  readonly createdAt: number;
  readonly expiresAt: number;
  /** Bytes that are durable: those of whole chunks, and the tail. */
  readonly offset: number;
  readonly tail: TailRow | undefined;
}

/** What the client says of an upload. It is only stored, and returned as it is. */
export type UploadMetadata = Readonly<Record<string, string | null>>;

/** What became of a complete session. */
export interface DoneRow {
  readonly fileId: string;
  readonly version: number;
  readonly expiresAt: number;
  readonly metadata?: UploadMetadata | undefined;
}

export const uploadKeys = {
  sessions: () => textKey('upload/session/'),
  session: (uploadId: string) => textKey(`upload/session/${uploadId}`),
  allChunks: () => textKey('upload/chunks/'),
  /** Has what `ManifestBuilder.save` returned. */
  chunks: (uploadId: string) => textKey(`upload/chunks/${uploadId}`),
  allDone: () => textKey('upload/done/'),
  done: (uploadId: string) => textKey(`upload/done/${uploadId}`),
};

/** JSON, with the names of the fields as they are here. */
export function encodeUploadRow(row: UploadRow | DoneRow): Uint8Array {
  return encodeJsonRow(row);
}

export function decodeUploadRow(value: Uint8Array): UploadRow {
  return decodeJsonRow(value) as UploadRow;
}

export function decodeDoneRow(value: Uint8Array): DoneRow {
  return decodeJsonRow(value) as DoneRow;
}
