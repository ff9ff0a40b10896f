// Streams the bytes of a plain or compressed blob from its record and the bucket, bypassing the read cache.

import { CairnError } from '../../../base/errors.js';
import { storeLimits } from '../../../base/limits/store.js';
import { mib } from '../../../base/units.js';
import { blockCount } from '../../../lib/log/block-checksums.js';
import type { NewRecord } from '../../../lib/log/record.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import { decodeFrame } from '../../cas/encoding/decode-frame.js';
import { FrameTable } from '../../cas/encoding/frame-table.js';
import { decodeBlobRecord } from '../../cas/rows/blob-records.js';
import type { BlobRow } from '../../cas/rows/blob-table.js';
import { decodeLargeObjectRecord } from '../format/large-object.js';

const { blockBytes } = storeLimits;
/** Size of one read when a large blob is scrubbed. */
const bucketScrubReadBytes = 8 * mib;

/** Throws `corrupt` if the large object is missing or short, or a frame is invalid. The caller must check the hash. */
export async function* readUncached(
  objects: Pick<ObjectStore, 'get'>,
  record: NewRecord,
  { large }: Pick<BlobRow, 'large'>,
): AsyncGenerator<Uint8Array> {
  yield* large ? readLarge(objects, record) : readPacked(record);
}

function* readPacked(record: NewRecord): Generator<Uint8Array> {
  const { payload } = record;
  const blob = decodeBlobRecord({ ...record, payloadBytes: payload.length });
  if (blob?.kind !== 'packed') throw new CairnError('corrupt', 'the record does not hold a blob');
  const { digest, frameStarts } = blob;
  if (frameStarts === undefined) return yield payload;
  for (const [block, start] of frameStarts.entries()) {
    yield decodeFrame(digest, block, payload.subarray(start, frameStarts[block + 1]));
  }
}

async function* readLarge(objects: Pick<ObjectStore, 'get'>, record: NewRecord): AsyncGenerator<Uint8Array> {
  const { digest, name, storedSize } = decodeLargeObjectRecord(record);
  const table = storedSize === undefined ? undefined : new FrameTable(record.payload);
  const startOf = (block: number) => table?.startOf(block) ?? Math.min(block * blockBytes, digest.size);
  const blocks = blockCount(digest.size);
  const step = bucketScrubReadBytes / blockBytes;
  for (let first = 0; first < blocks; first += step) {
    const blockEnd = Math.min(blocks, first + step);
    const [start, end] = [startOf(first), startOf(blockEnd)];
    const bytes = await objects.get(name, { start, end });
    if (bytes?.length !== end - start) throw new CairnError('corrupt', `${name} is missing or too short`);
    if (table === undefined) {
      yield bytes;
      continue;
    }
    for (let block = first; block < blockEnd; block++) {
      const frame = bytes.subarray(startOf(block) - start, startOf(block + 1) - start);
      if (!table.matches(block, frame)) throw new CairnError('corrupt', `frame ${block} of ${name} is damaged`);
      yield decodeFrame(digest, block, frame);
    }
  }
}
