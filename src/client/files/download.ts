// What the downloads of Node and browsers share: the version that a response names, and the option `to`.

import { CairnError } from '../../base/errors.js';
import type { Resumption } from '../transport/resumption.js';
import type { FileEntry } from './file-shapes.js';
import { filePath, query } from './http-call.js';

export type FileVersion = Pick<FileEntry, 'file_id' | 'version'>;

export function pathOf({ file_id, version }: FileVersion): string {
  return filePath(file_id) + query({ version });
}

/** Undefined if the server is older than these headers, or a proxy has dropped them. */
export function versionNamedBy(header: (name: string) => string | null | undefined): FileVersion | undefined {
  const [file_id, version] = [header('x-file-id'), Number(header('cairn-file-version'))];
  return file_id && version > 0 ? { file_id, version } : undefined;
}

/** Returns the response's ETag. Throws `conflict` if it differs from `expected`. */
export function checkTag(etag: string | null | undefined, expected: string | undefined): string | undefined {
  // A weak ETag means the same content, compressed in transit.
  const found = etag?.replace(/^W\//, '');
  if (expected === undefined || found === expected) return found;
  throw new CairnError('conflict', 'the file changed during the download');
}

/** Both are undefined for a range. */
export interface DownloadedContent {
  readonly size?: number | undefined;
  /** The digest of the chunk list, which `ifMatch` accepts. */
  readonly manifest?: string | undefined;
}

/**
 * Consumes a download while it arrives. The download ends when the promise settles. In Node, a whole file
 * has a `resumption`, for a consumer that has its first bytes already.
 */
export type DownloadConsumer<T> = (
  pieces: AsyncIterable<Uint8Array>,
  content: DownloadedContent,
  resumption?: Resumption,
) => Promise<T>;

/** A download that has begun. Its owner must call `destroy`. */
export interface Download {
  readonly content: DownloadedContent;
  readonly pieces: AsyncGenerator<Uint8Array>;
  /** The path that names the version of a whole file. */
  readonly path?: string;
  destroy(): void;
}

export function emptyDownload(content: DownloadedContent = {}): Download {
  return { content, pieces: (async function* () {})(), destroy() {} };
}

export async function consume<T>({ content, pieces, destroy }: Download, consumer: DownloadConsumer<T>): Promise<T> {
  try {
    return await consumer(pieces, content);
  } finally {
    destroy();
    await pieces.return(undefined);
  }
}

export async function allPieces(pieces: AsyncIterable<Uint8Array>): Promise<Uint8Array[]> {
  const all: Uint8Array[] = [];
  for await (const piece of pieces) all.push(piece);
  return all;
}
