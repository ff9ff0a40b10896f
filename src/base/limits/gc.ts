// What is kept, and what is collected.

const second = 1000;
const minute = 60 * second;
const hour = 60 * minute;

export const retainLimits = {
  /** Time from the end of a need until its parts are looked at: others that end soon after are looked at together. */
  collectionDelayMilliseconds: 2 * second,
  /** Pause after a collection that has failed. */
  collectionRetryMilliseconds: 15 * second,
  /** Collections that fail for this long are reported, also if the cause is of a kind that usually passes. */
  collectionOutageMilliseconds: 10 * minute,
  /** All parts are looked at so long after the start, when there is less to do than at the start, and then so often. */
  firstCollectionMilliseconds: minute,
  collectionMilliseconds: 24 * hour,
  /** Parts that are looked up and deleted together. Uploads that come across one of them wait so long. */
  gcBatchCountMax: 1000,
  /** Work in the background goes on for so long, or a little longer, and then rests. All of it has one part in so many of the time. */
  backgroundStretchMilliseconds: 4,
  backgroundTimeDivisor: 16,
  backgroundRestMillisecondsMax: 200,
  /** Collection rests no longer than this once something was deleted whose space is wanted. */
  collectionRestMillisecondsMax: 20,
  /** Needs that ended, and the parts of one of them, that are remembered; beyond that all parts are looked at. */
  releasedRootsCountMax: 100_000,
  gcCandidatesCountMax: 250_000,
  /** Attempts at a deletion that somebody has ordered, while others store the same blobs, or servers do not answer. */
  deletionTriesCountMax: 3,
  /** Versions that one transaction removes when old ones are let go by rule; `kvOperationsCountMax` leaves room for other rows. */
  prunedPerTxnCountMax: 100,
  /** Times to which the promises of all blobs are written, 4 bytes each; a power of two. */
  leaseCellsCount: 2 ** 22,
  /** How often a store of limited size is looked at, and the pause after a look that found too little that could go. */
  evictionCheckMilliseconds: second,
  evictionPauseSeconds: 10,
  /** Blobs that tell which uses are long ago: so many neighbors at so many places. */
  evictionSamplesCount: 64,
  evictionSampleBlobsCount: 16,
  /** How often it is looked whether notes may be stale. */
  staleKeyRecordsPauseMilliseconds: 60 * second,
  /** How long it is remembered that a key was deleted, in case that a node has missed it. */
  deletedKeyMilliseconds: 7 * 24 * hour,
  /** References written since the last deletion by hand that are remembered; beyond that the next one reads all. */
  referencesRememberedCountMax: 100_000,
  /** Tables of the metadata are read again after this time, to see whether the disk has changed them. */
  tableCheckMilliseconds: 24 * hour,
  /** A table that looks damaged may still be written. It is read again after this pause. */
  tableAgainMilliseconds: second,
} as const;
