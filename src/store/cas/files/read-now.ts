// Synchronous reads of blobs in the log, in any thread. They look up the current row and verify every byte. They report no
// error: after any failure the caller opens the blob, which retries, and quarantines damage.

import { type BlobHash, type Digest, hashesEqual, hashKey } from '../../../base/digest.js';
import { storeLimits } from '../../../base/limits/store.js';
import { boundedMap } from '../../../base/memory/bounded-map.js';
import { blockStart, scratchBytes } from '../../../base/node/buffer-pair.js';
import type { ByteRange } from '../../../base/range.js';
import { blockMatches } from '../../../lib/log/block-checksums.js';
import type { Log } from '../../../lib/log/log.js';
import type { RecordReader } from '../../../lib/log/record-reader.js';
import { decodeFrameCached } from '../encoding/decode-frame.js';
import { blobRecordBytes, decodeBlobRecord, packedHeadBytes } from '../rows/blob-records.js';
import type { BlobRow } from '../rows/blob-table.js';

type Segments = Pick<Log, 'openRecordNow' | 'fillNow'>;

const { blockBytes } = storeLimits;

/** Blobs per thread whose checksums are cached: the chunks of about 4 GiB, in 3 MiB. */
const cachedChecksumsCountMax = 8192;
/** By `hashKey`. Checksums depend only on the content, so they stay valid wherever compaction moves it. */
const cachedChecksums = boundedMap<string, Uint8Array>(cachedChecksumsCountMax);

/** Shared by all synchronous reads. */
const recordScratch = new Uint8Array(storeLimits.promptReadBytesMax);

/** Implements `BlobStore.readNow`. `find` returns the blob's row if it is available synchronously. */
export function readBlobNow(
  log: Pick<Segments, 'openRecordNow'>,
  hash: BlobHash,
  find: () => BlobRow | undefined,
  target: Uint8Array,
): number | undefined {
  let record: RecordReader | undefined;
  try {
    const row = find();
    if (row === undefined || row.damaged || row.large || row.encoding === 'chunked') return undefined;
    if (row.size > Math.min(target.length, storeLimits.packedBlobBytesMax)) return undefined;
    record = log.openRecordNow(row, blobRecordBytes(row), recordScratch);
    const blob = record && decodeBlobRecord(record);
    if (blob?.kind !== 'packed' || !hashesEqual(blob.digest.hash, hash)) return undefined;
    const length = record?.copyNow(target);
    if (length === undefined || blob.frameStarts === undefined) return length;
    target.set(decodeFrameCached(blob.digest, 0, target.subarray(0, length)));
    return row.size;
  } catch {
    return undefined;
  } finally {
    void record?.close();
  }
}

/** Implements `BlobStore.readRangeNow`, with `find` as for `readBlobNow`. */
export function readBlobRangeNow(
  log: Segments,
  { hash, size }: Digest,
  find: () => BlobRow | undefined,
  range: ByteRange,
  scratch: Uint8Array,
): Uint8Array | undefined {
  if (size <= blockBytes) {
    return readBlobNow(log, hash, find, scratch) === size ? scratch.subarray(range.start, range.end) : undefined;
  }
  try {
    const row = find();
    if (row?.size !== size || row.damaged || row.large || row.encoding === 'chunked' || row.encoding === 'compressed')
      return undefined;
    const from = blockStart(range.start);
    const length = scratchBytes(range, size);
    const checksums = length <= scratch.length ? checksumsOf(log, hash, row) : undefined;
    const blocks = scratch.subarray(0, length);
    if (!checksums || !log.fillNow(row.segment, blocks, row.offset + packedHeadBytes(row) + from)) return undefined;
    for (let at = 0; at < length; at += blockBytes) {
      if (!blockMatches(blocks.subarray(at, at + blockBytes), checksums, (from + at) / blockBytes)) return undefined;
    }
    return blocks.subarray(range.start - from, range.end - from);
  } catch {
    return undefined;
  }
}

function checksumsOf(log: Segments, hash: BlobHash, row: BlobRow): Uint8Array | undefined {
  const key = hashKey(hash);
  const known = cachedChecksums.get(key);
  if (known !== undefined) return known;
  const record = log.openRecordNow(row, packedHeadBytes(row), recordScratch);
  if (record === undefined) return undefined;
  try {
    const blob = decodeBlobRecord(record);
    if (blob?.kind !== 'packed' || blob.frameStarts !== undefined || !hashesEqual(blob.digest.hash, hash))
      return undefined;
    const checksums = record.copyChecksums();
    cachedChecksums.set(key, checksums);
    return checksums;
  } finally {
    void record.close();
  }
}
