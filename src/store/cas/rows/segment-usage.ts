// Totals of blobs and key records, and the live bytes of each log segment, which compaction would have to copy. Every
// row change updates them, so choosing a segment to compact needs no scan.

import { blobRecordBytes } from './blob-records.js';
import { type BlobRow, storedSizeOf } from './table-slot.js';

interface Usage {
  /** Bytes of records that rows point to. */
  blobBytes: number;
  /** Bytes of tombstones and quarantines written since the store was opened. Older ones count as dead until compaction copies them. */
  tombstoneBytes: number;
}

export class SegmentUsage {
  /** Number of blobs, and sum of their sizes. */
  blobs = 0;
  bytes = 0;
  /** The part of `bytes` that compressed and chunked blobs do not take, and the part that is chunks cut from blobs. */
  savedBytes = 0;
  chunkBytes = 0;
  /** Number of chunked blobs. */
  chunked = 0;
  /** Number of key records, and sum of their sizes. */
  keyRecords = 0;
  keyRecordBytes = 0;
  /** Rows of blobs that are known to be damaged. */
  damaged = 0;
  /** Called when a row no longer points into the segment. */
  onShrunk: ((segment: number) => void) | undefined;
  readonly #segments = new Map<number, Usage>();

  #of(segment: number): Usage {
    let usage = this.#segments.get(segment);
    if (usage === undefined) {
      usage = { blobBytes: 0, tombstoneBytes: 0 };
      this.#segments.set(segment, usage);
    }
    return usage;
  }

  get rows(): number {
    return this.blobs + this.keyRecords;
  }

  /** See `StoredSpace`. */
  get logicalBytes(): number {
    return this.bytes - this.chunkBytes;
  }

  get storedBytes(): number {
    return this.bytes - this.savedBytes;
  }

  /** Also counts the rows of key records. */
  addBlob(row: BlobRow): void {
    this.#count(row, 1);
  }

  removeBlob(row: BlobRow): void {
    this.#count(row, -1);
    this.onShrunk?.(row.segment);
  }

  #count(row: BlobRow, by: 1 | -1): void {
    if (row.keyRecord) {
      this.keyRecords += by;
      this.keyRecordBytes += by * row.size;
    } else {
      this.blobs += by;
      this.bytes += by * row.size;
      this.savedBytes += by * (row.size - storedSizeOf(row));
      if (row.collectable === 'chunk') this.chunkBytes += by * row.size;
      if (row.encoding === 'chunked') this.chunked += by;
      if (row.damaged) this.damaged += by;
    }
    this.#of(row.segment).blobBytes += by * blobRecordBytes(row);
  }

  /** Adds the record bytes of many rows of one segment. Their blobs must be counted in `blobs` and `bytes` separately. */
  addBlobBytes(segment: number, bytes: number): void {
    this.#of(segment).blobBytes += bytes;
  }

  addTombstone(segment: number, bytes: number): void {
    this.#of(segment).tombstoneBytes += bytes;
  }

  forget(segment: number): void {
    this.#segments.delete(segment);
  }

  segmentIds(): number[] {
    return [...this.#segments.keys()];
  }

  /** Bytes that rows point to. */
  blobBytes(segment: number): number {
    return this.#segments.get(segment)?.blobBytes ?? 0;
  }

  /** Bytes that compacting a segment would copy. */
  liveBytes(segment: number): number {
    const usage = this.#segments.get(segment);
    return usage === undefined ? 0 : usage.blobBytes + usage.tombstoneBytes;
  }

  get tombstoneBytes(): number {
    let sum = 0;
    for (const usage of this.#segments.values()) sum += usage.tombstoneBytes;
    return sum;
  }

  get totalBlobBytes(): number {
    let sum = 0;
    for (const usage of this.#segments.values()) sum += usage.blobBytes;
    return sum;
  }
}
