// Shared limits of garbage collection and eviction.

import { kib } from '../units.js';

export const gcLimits = {
  /** Delay after a failed GC run. */
  gcRetryMilliseconds: 15_000,
  /** Blobs that GC checks and deletes per batch. An upload of one of them waits for the whole batch. */
  gcBatchCountMax: 1000,
  /** Candidate blobs of one root tracked for incremental GC. Beyond this, a full GC runs. */
  gcCandidatesCountMax: 250_000,
  /** Versions pruned per transaction. The rest of `kvOperationsCountMax` is left for other rows. */
  prunedPerTxnCountMax: 100,
  /** Cells of the hash table of holds, and of leases without an entry, 4 bytes each. A power of two. */
  leaseCellsCount: 2 ** 22,
  /** Bounds on the chains of a cache's table of uses. Powers of two. */
  useChainsCountMin: 2 ** 16,
  useChainsCountMax: 2 ** 22,
  /** Entries of the table of uses, of 25 bytes, for each chain on average. */
  useEntriesPerChain: 4,
  /** Rounds of eviction that a write waits for without progress. */
  evictionTriesCountMax: 3,
  /** A server warns of a smaller cache, because the operator has probably left out the unit. */
  plausibleCacheBytesMin: 2 ** 20,
  /** How often a cache checks its size, and the pause after a pass that found too little to evict. */
  evictionCheckMilliseconds: 1000,
  evictionPauseSeconds: 10,
  /** Blobs that a server on a bucket lists when it hands its leases over. The leases of the others share cells. */
  handedOverBlobsCountMax: 2 ** 19,
  /** Approximate LRU: the evictor lists this many blobs, and evicts the oldest before it lists the next ones. */
  evictionRunBlobsCount: 16_000,
  /** A blob above this size is evicted as if it had been unused for longer. */
  evictionLargeBlobBytes: 256 * kib,
  /** Blobs that the evictor deletes together. Waiting writes are admitted between batches. */
  evictionBatchCountMax: 256,
  /** Blobs from which the evictor estimates what fills a cache. */
  evictionSampleBlobsCount: 2000,
  /** Blobs of removed cache keys that a cache lists, to evict them first. Beyond this, it forgets the smaller ones. */
  unneededBlobsCountMax: 200_000,
  /** An output counts as uploaded for an action result that follows within this time. */
  resultAfterOutputSecondsMax: 30,
  /** Interval of the check for stale key records. */
  staleKeyRecordsPauseMilliseconds: 60_000,
} as const;
