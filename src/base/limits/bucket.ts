// Blobs in an object store, whose order several nodes share.

const kib = 1024;
const mib = 1024 * kib;

export const bucketLimits = {
  /** Blobs up to this size share objects with others; larger ones have objects of their own. */
  sharedObjectBlobBytesMax: mib,
  /** Bytes and blobs of one commit. The one reached first ends it. */
  bucketCommitBytesMax: 4 * mib,
  bucketCommitBlobsCountMax: 4096,
  /** A commit that is not full begins when the one before has ended, or so long after it began. */
  bucketCommitMilliseconds: 50,
  bucketCommitsConcurrencyMax: 8,
  /** Bytes of blobs that wait to be committed; further writes wait for room. */
  bucketQueueBytesMax: 64 * mib,
  /** What a commit holds stands in the metadata, too, if it has no more bytes than this: then nobody has to fetch it. */
  bucketInlineContentsBytesMax: 4 * kib,
  /** An object without blobs that the bucket refuses is kept in the metadata instead, up to this size. */
  bucketInlineObjectBytesMax: 512 * kib,
  /** Objects whose contents are fetched ahead, when a node starts, and when it follows others. */
  bucketContentsAheadCountMax: 32,
  /** How often a node says that it is alive, and for how long it may rely on that. */
  bucketBeatMilliseconds: 2000,
  bucketLeaseMilliseconds: 10_000,
  /** Others take it for dead when they have heard nothing for so long, by their own clocks. */
  bucketSilenceMilliseconds: 25_000,
  /** How long a read waits for a node with an expired lease to reach the metadata. */
  bucketRenewalMilliseconds: 1000,
  /** How often a server looks for a probe in the bucket, and how long the server that has stored one waits for a response. */
  bucketProbePollMilliseconds: 5000,
  bucketProbeResponseMilliseconds: 15_000,
  /** Recent generations that the metadata remembers. */
  bucketGenerationsCountMax: 16,
  /** How long a reader that finds an object missing waits for the other blobs of that object to be marked as damaged. */
  bucketLostWaitMilliseconds: 2000,
  /** How long a call waits for the object store and the metadata before it fails with `unavailable`. */
  bucketTimeoutMilliseconds: 20_000,
  /** How long it waits for the end of a deletion: somebody who has begun one may have died. */
  bucketPendingDeleteTimeoutMilliseconds: 40_000,
  /** Pauses between attempts while the object store or the metadata is away. */
  bucketRetryMilliseconds: { first: 50, most: 2000 },
  /** How often an object is read before it is taken for damaged, or lost. */
  bucketDamagedAttemptsCount: 3,
  /** Small objects are packed together when there are so many, up to so many, and up to so many bytes. */
  bucketPackObjectsCountMin: 16,
  bucketPackObjectsCountMax: 100,
  bucketPackBytesMax: 32 * mib,
  /** Bytes that are read for one pack, with all that is dead in them. */
  bucketPackReadBytesMax: 64 * mib,
  /**
   * What objects say of deleted blobs, and of those that lie elsewhere, is looked through when so much has come. All objects are read for
   * that, a few at once, and each entry remembered by so many bits.
   */
  bucketRemarksCountMin: 10_000,
  bucketMentionsReadConcurrencyMax: 4,
  bucketMentionBits: 10,
  bucketMentionsBytesMax: 64 * mib,
  /** Discarded objects that are remembered until they can be deleted. Others are found when their session is over. */
  bucketGarbageCountMax: 100_000,
  /** Bytes of an object that are read to learn what it has, if its first record is not known to be longer. */
  bucketContentsReadBytes: 64 * kib,
  /** One node lists the bucket so long after its start, or the end of another, and then so often, to find what was left over. */
  bucketFirstOrphanScanMilliseconds: 30_000,
  bucketOrphanScanMilliseconds: 24 * 3_600_000,
  /** After so long, whoever only reads a bucket would tidy it up: never. */
  bucketReaderUpkeepMilliseconds: 2 ** 31 - 1,
  /** What is said to fit into a bucket besides what it has, since nobody knows. */
  bucketCapacityBytes: 2 ** 50,
  /** How often it is written to the bucket how far the metadata has come. */
  bucketKnownMilliseconds: 3_600_000,
  /** Bytes of a large blob that are read at once to check it. */
  bucketScrubReadBytes: 8 * mib,
  /** Notes that a call reads at once: for each, a MiB may have to be fetched. */
  bucketKeyRecordsConcurrencyMax: 32,
  /** Blobs that are deleted together. */
  bucketDeleteBatchCountMax: 4096,
  /** Unit of the cache of objects on the local disk. */
  cachePageBytes: 64 * kib,
  /** Blobs that were written together are often read together: so many bytes around a small one are fetched with it. */
  cacheAroundBytes: mib,
  /** Bytes that wait to be written to the cache. Beyond it they are not kept. */
  cacheWritesBytesMax: 64 * mib,
} as const;
