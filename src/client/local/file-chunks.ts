// Reads a file in large chunks with double buffering, so that disk reads overlap with the caller's work.

import { type FileHandle, open } from 'node:fs/promises';
import { CairnError, isError } from '../../base/errors.js';
import { freeBuffer } from '../../base/node/buffers.js';

const chunkBytes = 1024 * 1024;

/**
 * Yields the bytes from `start` up to `size`. `size` defaults to the size at open, so that reading a fast-growing log
 * ends. A chunk is valid only until the next one is requested or the loop is left. Throws `failed_precondition` if the
 * file is unreadable.
 */
export async function* fileChunks(path: string, size?: number, start = 0): AsyncGenerator<Uint8Array> {
  const file = await open(path, 'r').catch((error: unknown) => {
    throw unreadable(path, error);
  });
  let buffers: Uint8Array[] = [];
  try {
    // Synthetic files, such as those in /proc, report a size of 0.
    const end = size ?? ((await file.stat()).size || Number.POSITIVE_INFINITY);
    buffers = [0, chunkBytes].map((at) => new Uint8Array(Math.max(0, Math.min(chunkBytes, end - start - at))));
    const startRead = (buffer: Uint8Array, index: number) => {
      const position = start + index * chunkBytes;
      const read = readAt(file, path, buffer.subarray(0, Math.max(0, end - position)), position);
      // If the caller stops early, the read-ahead is never awaited.
      read.catch(() => {});
      return read;
    };
    const reads = buffers.map(startRead);
    for (let i = 0; ; i++) {
      const slot = i % 2;
      const piece = await reads[slot]!;
      if (piece.length > 0) yield piece;
      if (piece.length < chunkBytes) {
        await reads[1 - slot];
        return;
      }
      reads[slot] = startRead(buffers[slot]!, i + 2);
    }
  } finally {
    // This waits for the reads in flight, and later ones fail.
    await file.close();
    for (const buffer of buffers) freeBuffer(buffer);
  }
}

async function readAt(file: FileHandle, path: string, buffer: Uint8Array, position: number): Promise<Uint8Array> {
  let filled = 0;
  try {
    while (filled < buffer.length) {
      const { bytesRead } = await file.read(buffer, filled, buffer.length - filled, position + filled);
      if (bytesRead === 0) break;
      filled += bytesRead;
    }
  } catch (error) {
    throw unreadable(path, error);
  }
  return buffer.subarray(0, filled);
}

export function unreadable(path: string, error: unknown): CairnError {
  const reason = isError(error) ? error.message : String(error);
  return new CairnError('failed_precondition', `cannot read ${path}: ${reason}`, { cause: error });
}
