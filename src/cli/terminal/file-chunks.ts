// A file's bytes in large reads. Two reads are under way at once, so that the disk works while the caller does.

import { type FileHandle, open } from 'node:fs/promises';
import { CairnError } from '../../base/errors.js';

const chunkBytes = 1024 * 1024;

/**
 * Pieces in order, of the first `size` bytes; without `size`, of those that the file has when it is
 * opened, so that a log that grows faster than it is read has an end. A piece is overwritten once
 * the next has been asked for. Throws `failed_precondition` if the file cannot be opened or read.
 */
export async function* fileChunks(path: string, size?: number): AsyncGenerator<Uint8Array> {
  const file = await open(path, 'r').catch((error: unknown) => {
    throw unreadable(path, error);
  });
  try {
    // Files that the system makes up while they are read, such as those of /proc, report a size of 0.
    const end = size ?? ((await file.stat()).size || Number.POSITIVE_INFINITY);
    const buffers = [new Uint8Array(chunkBytes), new Uint8Array(chunkBytes)];
    const startRead = (buffer: Uint8Array, position: number) => {
      const read = readAt(file, path, buffer.subarray(0, Math.max(0, end - position)), position);
      // If the caller breaks off, the read ahead is never awaited, and its failure does not matter.
      read.catch(() => {});
      return read;
    };
    const reads = buffers.map((buffer, i) => startRead(buffer, i * chunkBytes));
    for (let i = 0; ; i++) {
      const slot = i % 2;
      const piece = await reads[slot]!;
      if (piece.length > 0) yield piece;
      if (piece.length < chunkBytes) {
        await reads[1 - slot];
        return;
      }
      reads[slot] = startRead(buffers[slot]!, (i + 2) * chunkBytes);
    }
  } finally {
    await file.close();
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
  const reason = error instanceof Error ? error.message : String(error);
  return new CairnError('failed_precondition', `cannot read ${path}: ${reason}`, { cause: error });
}
