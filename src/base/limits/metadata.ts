// The metadata and its engines. `raft.ts` has the limits of Raft.

const kib = 1024;
const mib = 1024 * kib;

export const metadataLimits = {
  /** Bytes of a key of the metadata: room for a path of a tree and a prefix. */
  kvKeyBytesMax: 8 * kib,
  /** Compares, operations of one branch, and bytes in one transaction of the metadata. etcd accepts no more. */
  kvOperationsCountMax: 128,
  kvTxnBytesMax: mib + 512 * kib,
  /**
   * Bytes that each compare and operation counts for besides its keys and
   * values: more than etcd needs for the rest of it, prefixes included.
   */
  kvOperationBytes: 96,
  /** Keys that one delete may remove: they form one batch. */
  kvDeletedCountMax: 10_000,
  /**
   * Keys of one page of a range, and the bytes of keys and values after which a page
   * ends. With the last value, which may exceed that, a page still fits `responseBytesMax`.
   */
  kvPageCountMax: 1000,
  kvPageBytesMax: mib,
  /** Least time for which earlier revisions of the metadata can be read; it may be up to twice as long. */
  kvHistoryMilliseconds: 600_000,
  /** Pause before those who watch keys are told how far they are. Far below `kvHistoryMilliseconds`. */
  watchProgressMilliseconds: 60_000,
  /** Pause before rows are read again whose changes could not be followed. */
  followRetryMilliseconds: 1000,
  /** Prefix of all keys in etcd. */
  etcdPrefixBytesMax: 32,
  /**
   * How long etcd may take to answer a ping. Pings are as frequent as for any server, since etcd objects to more than one in 5 s.
   */
  etcdPingMillisecondsMax: 4000,
  /** Time for one attempt of a call to etcd, which itself gives up after 7 s, and for all attempts of a call together. */
  etcdAttemptMillisecondsMax: 8000,
  etcdCallMillisecondsMax: 20_000,
  /** Pauses between attempts, and before a watch that has lost its connection continues; they double. */
  kvRetryMilliseconds: { first: 20, most: 1000 },
  /** Time for a request for a member's status, for which other calls wait. */
  etcdStatusMillisecondsMax: 2000,
  /**
   * Largest page accepted from etcd, which has no limit of its own. There
   * is room for `kvPageBytesMax`; larger pages are fetched in parts.
   */
  etcdPageBytesMax: 4 * mib,
  /** Largest answer to a transaction: as many full pages as it can have ranges. */
  etcdAnswerBytesMax: 320 * mib,
  /** Longest transaction as text, whose bytes may be in Base64. */
  kvInputBytesMax: 4 * mib,
  /** Rows that are read without a thread, if the disk is fast enough. */
  promptRowsCountMax: 16,
  /** Values read at once; each may be as large as a transaction. */
  kvValuesReadCountMax: 32,
  /** Raft entries without a change that are applied before the index of the last one is written. */
  kvUnwrittenEntriesMax: 1024,
  /** Bytes of transactions that wait to become durable; beyond it further ones are refused. */
  kvQueueBytesMax: 64 * mib,
  /** Transactions that become durable together. The count or the bytes reached first end the batch. */
  kvBatchCountMax: 1024,
  kvBatchBytesMax: 8 * mib,
} as const;
