// Files of this machine, as what is to be sent.

import { createReadStream, type Stats } from 'node:fs';
import { open, stat } from 'node:fs/promises';
import { CairnError } from '../errors.js';
import { limits } from '../limits.js';

/** Throws `invalid_argument` for what cannot be read, or is no ordinary file. */
export async function ordinaryFile(path: string): Promise<Stats> {
  try {
    const found = await stat(path);
    if (!found.isFile()) throw new Error('it is no ordinary file');
    if (found.size === 0) await refuseUnsized(path);
    return found;
  } catch (cause) {
    throw new CairnError('invalid_argument', `${path} cannot be read: ${(cause as Error).message}`, { cause });
  }
}

/** The files of /proc have content although their size is 0. A file that has just got its first bytes has a size by now. */
async function refuseUnsized(path: string): Promise<void> {
  const file = await open(path);
  try {
    const { bytesRead } = await file.read(new Uint8Array(1));
    if (bytesRead > 0 && (await file.stat()).size === 0)
      throw new Error('it does not tell its size: store a copy of it');
  } finally {
    await file.close();
  }
}

/** Reads the bytes that the file had when its size was looked up: a log may have grown since. */
export function readFileFrom(path: string, start: number, size: number): Iterable<Buffer> | AsyncIterable<Buffer> {
  // Each piece passes through several streams, which costs more than to read it.
  const highWaterMark = limits.fileReadBytes;
  return start < size ? createReadStream(path, { start, end: size - 1, highWaterMark }) : [];
}
