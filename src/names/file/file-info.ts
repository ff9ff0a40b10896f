// The descriptions of files that protocol handlers receive. Times are milliseconds since the Unix epoch.

import type { BlobHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { type NameTimes, nameTime } from '../../base/names/name-time.js';
import type { Manifest } from '../../format/chunk/manifest-builder.js';
import type { PlacedChunk } from '../../format/chunk/manifest-reader.js';
import type { VersionAttributes } from './version-attributes.js';

/** One version of a file, by default the latest. */
export interface FileInfo extends VersionAttributes {
  /** `f_` and 16 hex digits. The same for all versions of the file. */
  readonly fileId: string;
  readonly name: string;
  /** Starts at 1, or at `firstNumber`. */
  readonly version: number;
  /** Set if the file has continued the numbers of a deleted one. */
  readonly firstNumber?: number | undefined;
  /** Bytes. */
  readonly size: number;
  readonly chunkCount: number;
  /** The manifest's root hash. Equal hashes imply equal content, so it serves as the ETag. */
  readonly manifest: BlobHash;
  /** When the file's first version was stored. */
  readonly createdAt: number;
  /** When this version was stored. */
  readonly modifiedAt: number;
  /** See `NameTimes`. */
  readonly namedAt?: number | undefined;
}

/** Whether this version has created its file. */
export function isFirstVersion({ version, firstNumber = 1 }: FileInfo): boolean {
  return version === firstNumber;
}

export function timesOfFile({ modifiedAt, namedAt }: FileInfo): NameTimes {
  return { storedAt: modifiedAt, namedAt };
}

/** The date of a file that a request names, as opposed to one that it gives by id. */
export function nameTimeOfFile(info: FileInfo): number {
  return nameTime(timesOfFile(info));
}

export function manifestOfFile({ manifest, size, chunkCount }: FileInfo): Manifest {
  return { root: manifest, bytes: size, chunkCount };
}

/** The result of an upload. */
export interface StoredFile extends FileInfo {
  /** The first `uploadChunksListedCountMax` chunks at most. `NamedFiles.chunks` lists the rest. */
  readonly chunks: readonly PlacedChunk[];
}

/** Pages are numbered from 1. A page past the end is empty. */
export interface PageRequest {
  /** 1 when absent; `invalid_argument` below 1. */
  readonly page?: number | undefined;
  /** `filesPageCountDefault` when absent; clamped to `filesPageCountMax`, `invalid_argument` below 1. */
  readonly pageSize?: number | undefined;
}

export interface PageOf<T> {
  readonly items: readonly T[];
  /** The number of items on all pages together. */
  readonly total: number;
  readonly page: number;
  /** The requested size, clamped to the maximum. */
  readonly pageSize: number;
}

/** Totals over all versions of all files. A chunk is counted once for each manifest entry. */
export interface FileCounts {
  readonly files: number;
  readonly versions: number;
  readonly chunks: number;
  readonly bytes: number;
}

export function fileNotFound(fileId: string): CairnError {
  return new CairnError('not_found', `file ${JSON.stringify(fileId)} not found`, {
    subject: { kind: 'file', id: fileId },
  });
}

export function nameNotFound(name: string): CairnError {
  return new CairnError('not_found', `there is no file ${JSON.stringify(name)}`, {
    subject: { kind: 'file', id: name },
  });
}

export interface CursorRequest extends Pick<PageRequest, 'pageSize'> {
  readonly prefix?: string | undefined;
  /** The last name of the previous page, which need not exist any more. Empty for the first page. */
  readonly after: string;
}

export interface CursorPage {
  readonly items: readonly FileInfo[];
  readonly more: boolean;
}
