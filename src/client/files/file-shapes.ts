// Response types of the file API, with its field names.

import type { Writer } from '../../base/names/writer.js';
export interface FileEntry {
  readonly file_id: string;
  readonly file_name: string;
  readonly file_size: number;
  readonly version: number;
  /** When the first version was created, in RFC 3339 format. `modified_at` is the time of this version. */
  readonly created_at: string;
  readonly modified_at: string;
  /** Null if the upload gave none. Absent from the result of `upload`. */
  readonly content_type?: string | null;
}

export interface Expiring {
  /** Only after a move or a restore: the versions that a keep rule will remove, from the time `at` on. */
  readonly expiring?: { readonly count: number; readonly at: string };
}

export interface FileDetails extends FileEntry, Expiring {
  readonly chunk_count: number;
  readonly replica_count: number;
  readonly content_type: string | null;
  /** The digest of the chunk list, used to verify and to pin the version. */
  readonly manifest: string;
  /** Only in the list of a file's versions, and if one was recorded. */
  readonly writer?: Writer;
  /** Only from `info`, for a version that S3 has written: its user metadata, content headers and MD5. */
  readonly s3_headers?: Readonly<Record<string, string>>;
}

/** A version of a deleted file, which can be restored until `expires_at`. */
export interface DeletedFile extends FileEntry {
  readonly deleted_at: string;
  readonly expires_at: string;
}

export interface FolderEntries {
  /** Sorted by name. Folder names end in a slash. */
  readonly entries: readonly (FileEntry | { readonly folder_name: string })[];
  /** True if more entries follow. */
  readonly more: boolean;
  /** True if the caller may read no name with this prefix, so that the empty list says nothing about its files. */
  readonly unreadable?: boolean;
}

/** The version of a named tree that holds a folder. */
export interface FolderSnapshot {
  readonly name: string;
  readonly version: number;
  /** The tree's digest, as `blake3:HEX`. */
  readonly tree: string;
  /** The number of files, and their bytes. */
  readonly count: number;
  readonly size: number;
  readonly message?: string;
  /** The entries that the version before had, and this one lacks, and the first 1,000 of them. */
  readonly removed: number;
  readonly removed_paths: readonly string[];
}

export interface OpenedTree {
  /** The number of the tree's files. The folder already had `unchanged` of them. */
  readonly count: number;
  readonly unchanged: number;
  /** The number of symbolic links and empty directories, which a folder cannot have, and the first 100 of them. */
  readonly skipped: number;
  readonly skipped_paths: readonly string[];
}

export interface StoredChunk {
  readonly chunk_id: string;
  readonly size: number;
  readonly checksum: string;
  readonly digest: string;
}

export interface UploadedFile extends FileEntry, Expiring {
  /** The first 1,000 chunks. */
  readonly chunks: readonly StoredChunk[];
  readonly chunk_count: number;
}

export interface SessionState {
  readonly upload_id: string;
  readonly file_name: string;
  readonly file_size: number;
  /** The number of durable bytes, which is the offset of the next part. */
  readonly uploaded_size: number;
  readonly chunk_size: number | null;
  readonly created_at: string;
  readonly expires_at: string;
  readonly if_exists: 'version' | 'fail';
  readonly content_type: string | null;
  /** The id of the last sender, or null if it supplied none. */
  readonly sender: string | null;
  /** The minimum number of replicas, or null if the client did not set one. */
  readonly copies: number | null;
  /** A delta has named stored chunks. */
  readonly names_chunks: boolean;
}

/** The response to a part. */
export interface AcceptedPart extends SessionState {
  /** The CRC-32 of the part's bytes. */
  readonly part_crc32: number;
}

export interface ReceivedChunk {
  readonly size: number;
  readonly checksum: string;
}

export interface NumberedPage {
  readonly total: number;
  readonly page: number;
  readonly page_size: number;
}

export interface FilesPage {
  readonly files: readonly FileEntry[];
  readonly more: boolean;
}

export interface CursorQuery {
  readonly prefix?: string | undefined;
  readonly after?: string | undefined;
  readonly pageSize?: number | undefined;
}

export interface PageQuery {
  readonly page?: number | undefined;
  readonly pageSize?: number | undefined;
}

/** The progress of rebalancing blobs between nodes. The counts are estimates. */
export interface RebalanceStatus {
  readonly status: 'idle' | 'running' | 'completed';
  readonly migrated_chunks: number;
  readonly total_chunks: number;
}
