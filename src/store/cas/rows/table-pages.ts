// Lists blobs from the table in memory, for a caller that needs no order of hashes, and no read of the index. A page consists
// of whole shards. A position has the form of a hash, whose first bits are the number of a shard.

import { type BlobHash, type Digest, hashLength, toDigest, toHash } from '../../../base/digest.js';
import type { BlobPage, PageOptions } from '../../../base/store/blob-page.js';
import type { BlobTable } from './blob-table.js';
import { hasFlags, hiddenFlags, isUsed, readHash, readSize, shardCount, wordsPerSlot } from './table-slot.js';

const valuesPerShard = 2 ** 16 / shardCount;
const hidden = hiddenFlags({ withoutChunks: true });

export function tablePage(table: BlobTable, { after, until, limit }: PageOptions): BlobPage {
  const lastShard = until === undefined ? shardCount - 1 : shardAt(until);
  const blobs: Digest[] = [];
  let shard = after === undefined ? 0 : shardAt(after) + 1;
  for (; shard <= lastShard && blobs.length < limit; shard++) {
    const words = table.shardWords(shard);
    for (let at = 0; at < words.length; at += wordsPerSlot) {
      if (isUsed(words, at) && !hasFlags(words, at, hidden))
        blobs.push(toDigest(readHash(words, at), readSize(words, at)));
    }
  }
  return { blobs, next: shard > lastShard ? undefined : endOf(shard - 1) };
}

function shardAt(position: BlobHash): number {
  return Math.floor((256 * position[0]! + position[1]!) / valuesPerShard);
}

/** The last position of the shard. */
function endOf(shard: number): BlobHash {
  const position = new Uint8Array(hashLength).fill(0xff);
  const first = valuesPerShard * (shard + 1) - 1;
  position.set([first >> 8, first]);
  return toHash(position);
}
