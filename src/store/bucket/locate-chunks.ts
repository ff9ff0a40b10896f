// Maps ranges of a file or a chunked blob to the extents of objects that store its chunks. Chunks that are adjacent in
// an object are coalesced into one extent. It skips a missing chunk, and leaves it to the read to report that.

import { Semaphore } from '../../base/async/semaphore.js';
import type { BlobHash } from '../../base/digest.js';
import { bucketLimits } from '../../base/limits/bucket.js';
import type { ByteRange } from '../../base/range.js';
import type { ChunkAt } from '../../base/store/blob-store.js';
import { locateLarge, openRecord, type RecordLocation, recordExtent } from './blob-reader.js';
import type { Locate } from './read-cache/prefetch-window.js';
import type { Extent, ReadCache } from './read-cache/read-cache.js';

/** Chunks that are prefetched per span. */
const prefetchChunksCountMax = 4096;

/** Returns the location of each blob's record, in order. A result may be stale. */
export type FindRecords = (hashes: readonly BlobHash[]) => Promise<(RecordLocation | undefined)[]>;

export function locateChunks(cache: ReadCache, findRecords: FindRecords, chunks: AsyncIterator<ChunkAt>): Locate {
  const turns = new Semaphore(1);
  /** The last chunk taken, which may extend into the next range. */
  let last: ChunkAt | undefined;
  const chunksIn = async ({ start, end }: ByteRange, isReleased: () => boolean) => {
    const found = last !== undefined && endOf(last) > start ? [last] : [];
    while (!isReleased() && (last === undefined || endOf(last) < end)) {
      const next = await chunks.next();
      if (next.done) break;
      last = next.value;
      if (endOf(last) > start && found.length < prefetchChunksCountMax) found.push(last);
    }
    return isReleased() ? [] : found;
  };
  return async (range, fetch, isReleased) => {
    const found = await turns.run(() => chunksIn(range, isReleased));
    const records = await findRecords(found.map(({ digest }) => digest.hash));
    const stored = found.flatMap(({ digest, offset }, at) => {
      const placed = records[at];
      const part = { start: Math.max(0, range.start - offset), end: Math.min(digest.size, range.end - offset) };
      return placed?.row.size === digest.size ? [{ placed, part }] : [];
    });
    for (const extent of coalesce(stored.map(({ placed }) => recordExtent(placed)))) fetch(extent);
    const large = stored.filter(({ placed }) => placed.row.large);
    await Promise.all(
      large.map(async ({ placed, part }) =>
        locateLarge(cache, await openRecord(cache, placed))(part, fetch, isReleased),
      ),
    );
  };
}

function endOf({ offset, digest }: ChunkAt): number {
  return offset + digest.size;
}

/** Merges the extents of an object that are at most a page apart. */
function coalesce(extents: readonly Extent[]): Extent[] {
  const byObject = new Map(extents.map(({ name }): [string, Extent[]] => [name, []]));
  for (const extent of extents.toSorted((a, b) => a.start - b.start)) {
    const merged = byObject.get(extent.name)!;
    const before = merged.at(-1);
    if (before === undefined || extent.start > before.end + bucketLimits.cachePageBytes) merged.push(extent);
    else merged[merged.length - 1] = { ...before, end: Math.max(before.end, extent.end) };
  }
  return [...byObject.values()].flat();
}
