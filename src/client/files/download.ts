// What the downloads of Node and browsers share: the path of a version, and the option `to`.

import type { Resumption } from '../transport/resumption.js';
import type { FileEntry } from './file-shapes.js';
import { filePath, query } from './http-call.js';

export type FileVersion = Pick<FileEntry, 'file_id' | 'version'>;

export function pathOf({ file_id, version }: FileVersion): string {
  return filePath(file_id) + query({ version });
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
