// The version-independent form of LMOF messages. Version 1 sends these types as JSON. Version 2 converts them to
// Protocol Buffers, with file content after the message instead of inside it.

import type { BlobSource } from '../../base/store/blob-store.js';
import type { chunkData, listedFileData, pageOf, storedFileData } from '../http/v1/file-shapes.js';
import type { Action } from './message-types.js';

export interface UploadRequest {
  readonly file_name: string;
  /** Exact in version 2. Only a hint in version 1, whose clients do not all count the same bytes. */
  readonly file_size: number | undefined;
  readonly isSizeExact: boolean;
  readonly content_type?: string | undefined;
  /** `fail` rejects an existing name. By default, the file gets a new version. */
  readonly if_exists?: string | undefined;
  readonly content: BlobSource;
}

export interface DownloadRequest {
  readonly file_id: string;
  readonly offset?: number | undefined;
  /** Defaults to the rest of the file. */
  readonly length?: number | undefined;
  readonly version?: number | undefined;
}

export interface ListRequest {
  readonly page?: number | undefined;
  readonly page_size?: number | undefined;
  readonly prefix?: string | undefined;
}

export interface HeartbeatRequest {
  readonly node_id?: string | undefined;
  readonly stats?: Readonly<Record<string, unknown>> | undefined;
}

/** A token, or a user name and password. */
export interface AuthRequest {
  readonly token?: string | undefined;
  readonly username?: string | undefined;
  readonly password?: string | undefined;
}

export interface Requests {
  readonly UPLOAD: UploadRequest;
  readonly DOWNLOAD: DownloadRequest;
  readonly DELETE: { readonly file_id: string };
  readonly LIST: ListRequest;
  readonly HEARTBEAT: HeartbeatRequest;
  readonly AUTH: AuthRequest;
}

export interface Replica {
  readonly node_id: string;
  readonly address: string;
  readonly role: string;
}

/** The HTTP upload response, plus the replicas of each chunk. */
export interface UploadResponse extends ReturnType<typeof storedFileData> {
  /** The first chunks, at most `uploadChunksListedCountMax`. */
  readonly chunks: (ReturnType<typeof chunkData> & { readonly replicas: readonly Replica[] })[];
}

export interface DownloadResponse {
  readonly file_id: string;
  readonly file_name: string;
  /** Size of the whole file. */
  readonly file_size: number;
  readonly offset: number;
  /** The number of bytes in this response. */
  readonly length: number;
  /** Exactly `length` bytes; can be read only once. */
  readonly content: AsyncIterable<Uint8Array>;
}

export interface ListResponse extends ReturnType<typeof pageOf> {
  readonly files: readonly ReturnType<typeof listedFileData>[];
}

export interface Responses {
  readonly UPLOAD: UploadResponse;
  readonly DOWNLOAD: DownloadResponse;
  readonly DELETE: Readonly<Record<string, never>>;
  readonly LIST: ListResponse;
  readonly HEARTBEAT: { readonly timestamp: string };
  readonly AUTH: { readonly user: string; readonly roles: readonly string[] };
}

export type AnyRequest = { [A in Action]: { readonly action: A; readonly request: Requests[A] } }[Action];
export type AnyResponse = { [A in Action]: { readonly action: A; readonly response: Responses[A] } }[Action];
