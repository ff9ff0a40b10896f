// The JSON form of files for HTTP and LMOF: the fields of the LumeoFS specification, plus some extensions.

import { type Static, Type } from '@sinclair/typebox';
import { formatTime } from '../../../base/clock.js';
import { formatHash } from '../../../base/digest.js';
import type { ExpiringVersions } from '../../../base/names/keep-rule.js';
import { formatChecksum, formatChunkId } from '../../../format/chunk/chunk.js';
import type { PlacedChunk } from '../../../format/chunk/manifest-reader.js';
import type { FileInfo, PageOf, StoredFile } from '../../../names/file/file-info.js';
import { count, s3Headers, time } from './schemas.js';

const fileId = Type.String({ pattern: '^f_[0-9a-f]{12,}$' });

export const digest = Type.String({ pattern: '^blake3:[0-9a-f]{64}$' });

const checked = { size: count, checksum: Type.String({ pattern: '^sha256:[0-9a-f]{64}$' }) };

const chunk = Type.Object(
  {
    chunk_id: Type.String({ pattern: '^c_[0-9a-f]{64}$' }),
    ...checked,
    digest,
  },
  { $id: 'Chunk' },
);

const shared = {
  file_id: fileId,
  file_name: Type.String(),
  file_size: count,
  version: Type.Integer({ minimum: 1 }),
  created_at: time,
  modified_at: time,
};

const listed = { ...shared, content_type: Type.Union([Type.String(), Type.Null()]) };

export const expiring = Type.Optional(
  Type.Object(
    { count, at: time },
    { description: 'Only after a move or a restore: the versions that a keep rule will remove, from this time on' },
  ),
);

export const storedFile = Type.Object(
  {
    ...shared,
    chunks: Type.Array(chunk, { description: 'The first chunks of the file; chunk_count is the total' }),
    chunk_count: count,
    expiring,
  },
  { $id: 'StoredFile' },
);

const writer = Type.Object(
  { account: Type.String(), credential: Type.String(), run: Type.String() },
  { description: "Only in the list of a file's versions, and for a caller with credentials" },
);

export const fileDetails = Type.Object(
  {
    ...listed,
    chunk_count: count,
    replica_count: count,
    manifest: digest,
    s3_headers: s3Headers,
    writer: Type.Optional(writer),
    expiring,
  },
  { $id: 'FileInfo' },
);

export const listedFile = Type.Object(listed, { $id: 'ListedFile' });

export const listedChunk = chunk;

/** A chunk of an unfinished upload. The last one may be incomplete. */
export const receivedChunk = Type.Object(checked, { $id: 'ReceivedChunk' });

/** The pagination fields of a list response. */
export function pageOf({ total, page, pageSize }: PageOf<unknown>): { total: number; page: number; page_size: number } {
  return { total, page, page_size: pageSize };
}

export function listedFileData(info: FileInfo): Static<typeof listedFile> {
  return Object.assign(fileData(info), { content_type: info.contentType ?? null });
}

function fileData(info: FileInfo) {
  return {
    file_id: info.fileId,
    file_name: info.name,
    file_size: info.size,
    version: info.version,
    created_at: formatTime(info.createdAt),
    modified_at: formatTime(info.modifiedAt),
  };
}

export function storedFileData(file: StoredFile): Static<typeof storedFile> {
  return Object.assign(fileData(file), { chunks: file.chunks.map(chunkData), chunk_count: file.chunkCount });
}

export function fileDetailsData(info: FileInfo, replicas: number): Static<typeof fileDetails> {
  return Object.assign(listedFileData(info), {
    chunk_count: info.chunkCount,
    replica_count: replicas,
    manifest: formatHash(info.manifest),
  });
}

export function chunkData(placed: PlacedChunk): Static<typeof listedChunk> {
  return {
    chunk_id: formatChunkId(placed.digest),
    size: placed.digest.size,
    checksum: formatChecksum(placed),
    digest: formatHash(placed.digest.hash),
  };
}

export function expiringData(versions: ExpiringVersions | undefined) {
  return versions && { expiring: { count: versions.count, at: formatTime(versions.at) } };
}
