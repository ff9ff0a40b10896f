// The read cache as the readers in any thread see it. A read is a loan: the cache says where the bytes are, in memory or
// in its file, and keeps them there until the reader has copied them.

import { storeLimits } from '../../../base/limits/store.js';
import { copyShared } from '../../../base/node/copy-shared.js';
import type { ByteRange } from '../../../base/range.js';
import type { OpenFile } from '../../../lib/log/file-system.js';

/** A range of an object. */
export interface Extent extends ByteRange {
  readonly name: string;
  readonly objectBytes: number;
}

/** Widens the extent to multiples of `unit`, within its object. */
export function alignExtent({ name, objectBytes, start, end }: Extent, unit: number): Extent {
  return { name, objectBytes, start: start - (start % unit), end: Math.min(objectBytes, Math.ceil(end / unit) * unit) };
}

/** Keeps prefetched pages in memory. */
export interface Pin {
  /** Resolves when the request has ended, even if it failed. */
  readonly settled: Promise<void>;
  /** Must be called once. Cancels the request, unless a read or another pin needs it. */
  release(): void;
}

export type CachedFile = Pick<OpenFile, 'path' | 'fd' | 'read'>;

export interface ReadCache {
  /**
   * Presents the object as a file. Reads fail with `not_found` if it does not exist. Set `recordEnd` to read one
   * record of a shared object: a miss then fetches the rest of the record, and may read around it.
   */
  fileOf(name: string, objectBytes: number, recordEnd?: number): CachedFile;
  /** Starts fetching the extent's missing pages, as far as memory allows. Pins them, and those of other prefetches. */
  prefetch(extent: Extent): Pin[];
  /** The unused part of `prefetchBytesMax`. */
  readonly prefetchFreeBytes: number;
  /** Invalidates the object, so that the next reader refetches it. */
  forget(name: string): void;
}

/** Bytes in memory, or their location in the cache file. */
export type Piece = Uint8Array | { readonly position: number; readonly length: number };

/** The consecutive pieces of an extent. They are valid until `release`, which must be called once. */
export interface Loan {
  readonly pieces: readonly Piece[];
  release(): void;
}

export type CacheFile = Pick<OpenFile, 'read' | 'readNow'>;

export interface Lender extends Pick<ReadCache, 'forget'> {
  readonly file: CacheFile;
  /** The extent must be within its object. See `ReadCache.fileOf` for errors and `recordEnd`. */
  lend(extent: Extent, recordEnd?: number): Promise<Loan>;
}

/** Implements `ReadCache.fileOf`. If the cache file is unreadable, it fetches the bytes again. */
export function cachedFile(lender: Lender, name: string, objectBytes: number, recordEnd?: number): CachedFile {
  const read = async (target: Uint8Array, start: number) => {
    const end = Math.min(start + target.length, objectBytes);
    if (end <= start) return 0;
    for (;;) {
      const { pieces, release } = await lender.lend({ name, objectBytes, start, end }, recordEnd);
      if (await copyPieces(lender.file, pieces, target).finally(release)) return end - start;
      lender.forget(name);
    }
  };
  return { path: name, fd: -1, read };
}

/** False if a read of the file has failed. */
export async function copyPieces(file: CacheFile, pieces: readonly Piece[], target: Uint8Array): Promise<boolean> {
  const reads: Promise<boolean>[] = [];
  let at = 0;
  for (const piece of pieces) {
    const { length } = piece;
    const part = target.subarray(at, at + length);
    at += length;
    if (!('position' in piece)) copyShared(piece, part, 0);
    else if (length > storeLimits.promptReadBytesMax || file.readNow?.(part, piece.position) !== length) {
      reads.push(
        file.read(part, piece.position).then(
          (got) => got === length,
          () => false,
        ),
      );
    }
  }
  return reads.length === 0 || !(await Promise.all(reads)).includes(false);
}
