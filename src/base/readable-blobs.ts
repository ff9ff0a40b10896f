// A `stat` with an intent reports a blob as missing unless a quorum confirms it. Only a `stat` without one proves that a
// blob is absent, because it fails if it cannot decide.

import type { BlobStat } from './blob-store.js';
import type { BlobHash } from './digest.js';

type Stats = (BlobStat | undefined)[];

/** Completes the result of a `stat` with an intent: adds, as unleased, the blobs that `statAsReader` finds. */
export async function withReadable(
  hashes: readonly BlobHash[],
  stats: Stats,
  statAsReader: (hashes: readonly BlobHash[]) => Promise<Stats>,
): Promise<Stats> {
  const unconfirmed = hashes.filter((_, index) => stats[index] === undefined);
  if (unconfirmed.length === 0) return stats;
  const readable = (await statAsReader(unconfirmed)).map(
    (stat): BlobStat | undefined => stat && { size: stat.size, isUnleased: true },
  );
  let next = 0;
  return stats.map((stat) => stat ?? readable[next++]);
}
