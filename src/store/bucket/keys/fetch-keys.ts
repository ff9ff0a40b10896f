// Fetches the key records of a log object without its blobs.

import { inBatches } from '../../../base/async/in-batches.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import type { ByteRange } from '../../../base/range.js';
import { blobRecordBytes } from '../../cas/rows/blob-records.js';
import { Contents, type PlacedEntry } from '../format/log-object.js';
import type { LogObject } from '../log/object-rows.js';
import type { ObjectCache } from '../read-cache/object-cache.js';
import { type KeyBytes, keyBlockBytes } from './key-blocks.js';

export interface FetchKeysDeps {
  readonly cache: Pick<ObjectCache, 'readOnce'>;
  readonly signal: AbortSignal;
}

export function keyRangeOf({ offset, size }: PlacedEntry): ByteRange {
  return { start: offset, end: offset + blobRecordBytes({ size, large: false }) };
}

/**
 * Yields batches that share no block. `known` is a range that consists of the key records, which saves reading the table
 * of contents. Fails with `not_found` or `corrupt` if the object is lost.
 */
export async function* fetchKeys(
  { cache, signal }: FetchKeysDeps,
  { name, bytes: objectBytes, contentsBytes }: LogObject,
  known: ByteRange | undefined,
): AsyncGenerator<KeyBytes[]> {
  const read = (start: number, end: number) => cache.readOnce({ name, objectBytes, start, end }, { signal });
  const fetch = async (request: readonly ByteRange[]) => {
    const base = request[0]!.start;
    const bytes = await read(base, request.at(-1)!.end);
    return request.map(({ start, end }) => ({ start, bytes: bytes.subarray(start - base, end - base) }));
  };
  const ranges = known ? [known] : keyRangesIn(new Contents(name, await read(0, contentsBytes)));
  for await (const batch of inBatches(requestsFor(ranges), bucketLimits.keyIndex.readsConcurrencyMax)) {
    yield (await Promise.all(batch.map(fetch))).flat();
  }
}

function* keyRangesIn(contents: Contents): Generator<ByteRange> {
  for (const entry of contents.entries()) if (entry.kind === 'keyRecord') yield keyRangeOf(entry);
}

/** Groups ascending ranges that are less than a block apart, and cuts them at multiples of the largest read. */
function* requestsFor(ranges: Iterable<ByteRange>): Generator<ByteRange[]> {
  const { readBytesMax } = bucketLimits.keyIndex;
  const cutAfter = (offset: number) => offset - (offset % readBytesMax) + readBytesMax;
  let request: ByteRange[] = [];
  for (const range of ranges) {
    for (let { start } = range; start < range.end; start = cutAfter(start)) {
      const last = request.at(-1);
      if (last !== undefined && start >= Math.min(last.end + keyBlockBytes, cutAfter(last.start))) {
        yield request;
        request = [];
      }
      request.push({ start, end: Math.min(range.end, cutAfter(start)) });
    }
  }
  if (request.length > 0) yield request;
}
