// Divides the hashes into equal partitions by their first bits, and groups tagged entries by partition.

import { type BlobHash, hashLength, toHash } from '../../../base/digest.js';
import type { bucketLimits } from '../../../base/limits/bucket.js';
import { taggedBytes, tagOf } from '../format/sorted-run.js';

/** See `bucketLimits.sortedRuns`. */
export type RunSizes = { readonly [Name in keyof typeof bucketLimits.sortedRuns]: number };

/** The partitions from `start` up to `end`, out of `total`, which is a power of two. */
export interface PartitionRange {
  readonly start: number;
  readonly end: number;
  readonly total: number;
}

/** The least number of partitions that have at most `entriesEach` entries on average. */
export function partitionsFor(entriesCount: number, entriesEach: number): number {
  return 2 ** Math.max(0, Math.ceil(Math.log2(entriesCount / entriesEach)));
}

/** The partition of the hash that begins at `at`. */
export function partitionOf(bytes: Uint8Array, total: number, at = 0): number {
  const prefix = ((bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!) >>> 0;
  return Math.floor((prefix / 2 ** 32) * total);
}

export function lastHashIn({ end, total }: PartitionRange): BlobHash {
  const hash = Buffer.alloc(hashLength, 0xff);
  hash.writeUInt32BE((end / total) * 2 ** 32 - 1);
  return toHash(hash);
}

/** The partitions of another division that overlap the range. */
export function rescale(range: PartitionRange, total: number): PartitionRange {
  const scale = total / range.total;
  return { start: Math.floor(range.start * scale), end: Math.ceil(range.end * scale), total };
}

/** A stable counting sort. Returns the entries of each partition of the range, without the dropped ones. */
export function groupByPartition(pieces: readonly Buffer[], { start, end, total }: PartitionRange): Buffer[] {
  const forEach = (visit: (group: number, piece: Buffer, at: number) => void) => {
    for (const piece of pieces) {
      for (let at = 0; at < piece.length; at += taggedBytes) {
        const partition = partitionOf(piece, total, at);
        if (partition >= start && partition < end && tagOf(piece, at) !== 0) visit(partition - start, piece, at);
      }
    }
  };
  const lengths = new Array<number>(end - start).fill(0);
  forEach((group) => {
    lengths[group]! += taggedBytes;
  });
  const groups = lengths.map((length) => Buffer.allocUnsafe(length));
  lengths.fill(0);
  forEach((group, piece, at) => {
    lengths[group]! += piece.copy(groups[group]!, lengths[group], at, at + taggedBytes);
  });
  return groups;
}
