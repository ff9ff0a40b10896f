// Reads files as one stream, and cuts it into content-defined chunks. Small files share chunks, so their number does not
// matter to the server. A large file has chunks of its own, which are the same wherever it is saved.

import { closeSync, constants, fstatSync, openSync, readSync } from 'node:fs';
import { mib } from '../../base/units.js';
import { FastCdcCutter } from '../../format/chunk/fastcdc.js';
import { entryChunkSizes } from '../../format/entry/entry-tree.js';
import { unreadable } from '../local/file-chunks.js';
import { formatBytePath, fsPath } from './entry-paths.js';
import type { ScannedFile } from './scan-path.js';

/** The buffers into which files are read. Chunks are views of them. */
const slabBytes = mib;
/** Do not follow a link, or block on a FIFO, that has replaced the file. */
const openFlags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;

/** Unless the bytes end a stream, leaves out the last chunk if more bytes could extend it. */
export function* cutBytes(bytes: Uint8Array, isEnd = true): Generator<Uint8Array> {
  const cutter = new FastCdcCutter(entryChunkSizes);
  for (let rest = bytes; rest.length > 0 && (isEnd || rest.length >= entryChunkSizes.max);) {
    const taken = cutter.advance(rest.subarray(0, entryChunkSizes.max));
    const length = cutter.ended ? taken : rest.length;
    yield rest.subarray(0, length);
    rest = rest.subarray(length);
  }
}

/** Throws `failed_precondition` if a file is unreadable, or has changed since its scan. */
export function* cutFiles(files: readonly ScannedFile[]): Generator<Uint8Array> {
  let slab = Buffer.allocUnsafeSlow(slabBytes);
  /** The bytes of the slab that are in no chunk yet. */
  let [start, end] = [0, 0];

  function* cut(isEnd: boolean): Generator<Uint8Array> {
    for (const chunk of cutBytes(slab.subarray(start, end), isEnd)) {
      start += chunk.length;
      yield chunk;
    }
  }

  function* read({ path, size, mtimeNs }: ScannedFile): Generator<Uint8Array> {
    const fd = openSync(fsPath(path), openFlags);
    try {
      let left = size;
      for (let count = -1; left > 0 && count !== 0; left -= count) {
        if (end === slabBytes) {
          yield* cut(false);
          const next = Buffer.allocUnsafeSlow(slabBytes);
          [end, start, slab] = [slab.copy(next, 0, start), 0, next];
        }
        count = readSync(fd, slab, end, Math.min(left, slabBytes - end), null);
        end += count;
      }
      const stats = fstatSync(fd, { bigint: true });
      if (left > 0 || Number(stats.size) !== size || stats.mtimeNs !== mtimeNs)
        throw new Error('it changed during the save');
    } finally {
      closeSync(fd);
    }
  }

  for (const file of files) {
    const isLarge = file.size > entryChunkSizes.max;
    if (isLarge) yield* cut(true);
    try {
      yield* read(file);
    } catch (error) {
      throw unreadable(formatBytePath(file.path), error);
    }
    if (isLarge) yield* cut(true);
  }
  yield* cut(true);
}
