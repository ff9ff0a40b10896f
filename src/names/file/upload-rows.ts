// The metadata rows of upload sessions (docs/reference/formats.md, "Upload sessions"): one for the session, one for the
// open nodes of its manifest or one for each numbered part, an entry in the index of names, and, for a while after completion, one that names the resulting file version.

import { formatHash, parseHash } from '../../base/digest.js';
import type { Chunking } from '../../format/chunk/chunking.js';
import type { Manifest } from '../../format/chunk/manifest-builder.js';
import { decodeJsonRow, encodeJsonRow } from '../../meta/json-row.js';
import { keyText, textKey } from '../../meta/keys.js';
import type { S3Headers } from './s3-headers.js';

/** The staged bytes after the last complete chunk. */
export interface TailRow {
  readonly name: string;
  readonly size: number;
  /** CRC-32 of these bytes. */
  readonly checksum: number;
  /** SHA-256 of these bytes, in hex; undefined if an earlier release wrote the row. */
  readonly sha256?: string | undefined;
  /** The hash of a blob with these bytes, from which other nodes resume; undefined without other nodes. */
  readonly blob?: string | undefined;
}

interface CopyRow {
  readonly uploadId: string;
  readonly offset: number;
  /** Whether the copy has got the tail too. */
  readonly hasTail: boolean;
  /** When the copied session expires. */
  readonly expiresAt: number;
}

/** Times are milliseconds since the Unix epoch. */
export interface UploadRow {
  /** `u_` and 32 hex digits. */
  readonly uploadId: string;
  readonly name: string;
  /** The size of the whole file in bytes, or that of the numbered parts so far. */
  readonly size: number;
  /** Set if the session takes numbered parts. Its `offset` then stays 0. */
  readonly partsCount?: number | undefined;
  readonly s3Headers?: S3Headers | undefined;
  /** Undefined if unlimited. */
  readonly partBytesMax: number | undefined;
  readonly contentType: string | undefined;
  readonly ifExists: 'version' | 'fail';
  /** The self-chosen name of the last client to create or append to the session. */
  readonly sender?: string | undefined;
  readonly metadata?: UploadMetadata | undefined;
  /** The minimum number of replicas; see `WriteOptions`. */
  readonly copiesMin?: number | undefined;
  readonly expectedSha256?: string | undefined;
  readonly idempotencyKey?: string | undefined;
  /** The session with whose bytes this one began. */
  readonly copiedFrom?: string | undefined;
  /** The latest session that began with the bytes of this one. Void once `offset` has changed. */
  readonly copy?: CopyRow | undefined;
  /** The session gives up its reservation in the quotas while it is idle. */
  readonly yieldsQuota?: true | undefined;
  /** The disk had no space for the file when the session began. It may still fit, if it shares chunks. */
  readonly exceedsDisk?: true | undefined;
  /** The callers that have named stored chunks, whose SHA-256 hashes the server has not all checked. See `withClaimant`. */
  readonly claimedBy?: readonly string[] | undefined;
  /** The encoded writer that created the session. */
  readonly by?: unknown;
  readonly chunking: Chunking;
  readonly createdAt: number;
  /** Extended by every part. */
  readonly expiresAt: number;
  /** The number of durable bytes: the complete chunks plus the tail. */
  readonly offset: number;
  readonly tail: TailRow | undefined;
}

/** A numbered part. */
export interface PartRow {
  readonly number: number;
  readonly size: number;
  /** For a copied range of a file, this lists the chunks that overlap the range. */
  readonly manifest: Manifest;
  /** The manifest's bytes before the part. */
  readonly skip?: number | undefined;
  /** The checksums that the server has verified, in base64, by algorithm. */
  readonly checksums?: Readonly<Record<string, string>> | undefined;
}

type PartJson = Omit<PartRow, 'manifest'> & {
  readonly manifest: string;
  readonly bytes: number;
  readonly chunks: number;
};

/** Opaque client data, stored and returned unchanged. */
export type UploadMetadata = Readonly<Record<string, string | null>>;

/** The result of a completed session. */
export interface DoneRow {
  readonly fileId: string;
  readonly version: number;
  /** The checksum of the file, if the completion has verified one. */
  readonly sha256?: string | undefined;
  /** The session's last sender: null if that gave no name, and undefined if an earlier release wrote the row. */
  readonly sender?: string | null | undefined;
  /** The encoded writer that created the session. */
  readonly by?: unknown;
  readonly expiresAt: number;
  readonly metadata?: UploadMetadata | undefined;
  /** See `hashTerms` and `UploadRepeats`. */
  readonly terms?: string | undefined;
  readonly isRepeated?: true | undefined;
  /** How far the last repeat has been compared with the version. Equal to the size once the verdict is known. */
  readonly comparedBytes?: number | undefined;
  /** Whether that repeat has sent other bytes. */
  readonly differs?: true | undefined;
  /** See `PartsChoice.id`. */
  readonly parts?: string | undefined;
}

/** A session as clients see it. The next part starts at `offset`. Numbered parts count in it. */
export type UploadInfo = Required<
  Omit<
    UploadRow,
    | 'by'
    | 'chunking'
    | 'tail'
    | 'copy'
    | 'expectedSha256'
    | 'idempotencyKey'
    | 'yieldsQuota'
    | 'exceedsDisk'
    | 'claimedBy'
    | 'partsCount'
    | 's3Headers'
  >
> & {
  /** A part was a delta, which may have named stored chunks. */
  readonly namesChunks: boolean;
};

export const uploadIdCharacters = 34;

export const uploadKeys = {
  sessions: () => textKey('upload/session/'),
  session: (uploadId: string) => textKey(`upload/session/${uploadId}`),
  entries: (nameStart = '') => textKey(`upload/name/${nameStart}`),
  /** The prefixes of the entries of a namespace and of a file. The slash puts a file into the namespace of its own name. */
  within: (namespace: string) => textKey(`upload/name/${namespace}/`),
  ofName: (name: string) => textKey(`upload/name/${name}/\0`),
  entry: ({ name, uploadId }: UploadRow) => textKey(`upload/name/${name}/\0${uploadId}`),
  allChunks: () => textKey('upload/chunks/'),
  /** The upload's unfinished manifest, from `ManifestBuilder.save`. */
  chunks: (uploadId: string) => textKey(`upload/chunks/${uploadId}`),
  allParts: () => textKey('upload/part/'),
  parts: (uploadId: string) => textKey(`upload/part/${uploadId}/`),
  part: (uploadId: string, number: number) => textKey(`upload/part/${uploadId}/${`${number}`.padStart(5, '0')}`),
  allDone: () => textKey('upload/done/'),
  done: (uploadId: string) => textKey(`upload/done/${uploadId}`),
};

/** The inverse of `uploadKeys.entry`. */
export function entryIn(key: Uint8Array): Pick<UploadRow, 'name' | 'uploadId'> {
  const text = Buffer.from(key).toString('utf8', uploadKeys.entries().length);
  return { name: text.slice(0, -uploadIdCharacters - '/\0'.length), uploadId: text.slice(-uploadIdCharacters) };
}

/** The session's ID in the key of its chunks, or of one of its parts. */
export function uploadIdIn(key: Uint8Array): string {
  return keyText(key).split('/')[2]!;
}

/** The property names of these types are the stored format, and must not be renamed. */
export function encodeUploadRow(row: UploadRow | DoneRow): Uint8Array {
  return encodeJsonRow(row);
}

export function decodeUploadRow(value: Uint8Array): UploadRow {
  return decodeJsonRow(value) as UploadRow;
}

export function decodeDoneRow(value: Uint8Array): DoneRow {
  return decodeJsonRow(value) as DoneRow;
}

export function encodePartRow({ manifest: { root, bytes, chunkCount }, ...row }: PartRow): Uint8Array {
  return encodeJsonRow({ manifest: formatHash(root), bytes, chunks: chunkCount, ...row } satisfies PartJson);
}

export function decodePartRow(value: Uint8Array): PartRow {
  const { manifest, bytes, chunks, ...row } = decodeJsonRow(value) as PartJson;
  return { manifest: { root: parseHash(manifest), bytes, chunkCount: chunks }, ...row };
}
