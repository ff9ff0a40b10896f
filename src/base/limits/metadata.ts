// Limits of the metadata store and its engines. Those of Raft are in `raft.ts`.

const kib = 1024;
const mib = 1024 * kib;

export const metadataLimits = {
  /** Longest metadata key: enough for a tree path and a prefix. */
  kvKeyBytesMax: 8 * kib,
  /** Compares, operations per branch, and bytes per metadata transaction. These are etcd's limits. */
  kvOperationsCountMax: 128,
  kvTxnBytesMax: mib + 512 * kib,
  /** Overhead charged per compare or operation, on top of its keys and values. Exceeds etcd's, including the prefix. */
  kvOperationBytes: 96,
  /** Keys that one delete may remove, since they form one write batch. */
  kvDeletedCountMax: 10_000,
  /** Keys and bytes that end a page of a range read. Even with its last value, a page fits `responseBytesMax`. */
  kvPageCountMax: 1000,
  kvPageBytesMax: mib,
  /** Old metadata revisions stay readable for at least this long, and at most twice as long. */
  kvHistoryMilliseconds: 600_000,
  /** Interval of progress notifications to watchers. Far below `kvHistoryMilliseconds`. */
  watchProgressMilliseconds: 60_000,
  /** Delay before rows are reloaded after their watch has failed. */
  followRetryMilliseconds: 1000,
  /** Longest prefix for Cairn's keys in etcd. */
  etcdPrefixBytesMax: 32,
  /** Tokens that one call tries. Each change to etcd's users or roles may invalidate a token. */
  etcdLoginsCountMax: 3,
  /** Ping timeout for etcd. The ping interval is the usual one, since etcd rejects more than one ping in 5 s. */
  etcdPingMillisecondsMax: 4000,
  /** Timeout of one etcd request (etcd itself gives up after 7 s), and of a call including its retries. */
  etcdAttemptMillisecondsMax: 8000,
  etcdCallMillisecondsMax: 20_000,
  /** Backoff between retries, and before a disconnected watch resumes. */
  kvRetryMilliseconds: { first: 20, most: 1000 },
  /** Timeout of a status request to an etcd member, which blocks other calls. */
  etcdStatusMillisecondsMax: 2000,
  /** Largest page accepted from etcd, which has no limit. Covers `kvPageBytesMax`; larger pages are split. */
  etcdPageBytesMax: 4 * mib,
  /** Largest transaction response from etcd: a full page for every range that it may contain. */
  etcdResponseBytesMax: 320 * mib,
  /** Connections of one server to PostgreSQL. Range reads use at most half of them. */
  postgresConnectionsCountMax: 8,
  /** Timeout of one PostgreSQL request, and the time after which a call makes no further attempt. */
  postgresAttemptMillisecondsMax: 8000,
  postgresCallMillisecondsMax: 20_000,
  /** How long a migration of the schema waits for a lock. All requests queue behind it meanwhile. */
  postgresMigrationLockMillisecondsMax: 500,
  /** Interval between polls for other servers' changes: right after a change, and when the metadata is quiet. */
  postgresPollMilliseconds: { first: 10, most: 100 },
  /** After this long with no change but heartbeats, the server polls only this often. */
  postgresIdleMilliseconds: { after: 30_000, poll: 500 },
  /** A server whose poll has had no response for this long stops relying on its watches, and fails new calls. */
  postgresCutOffMilliseconds: 5000,
  /** Delay between a failed commit and the empty one that checks for recovery. */
  postgresProbeMilliseconds: 5000,
  /** Bytes that end a group commit in PostgreSQL. All other servers' commits wait for it. */
  postgresBatchBytesMax: 256 * kib,
  /** Rows that one PostgreSQL request counts or sweeps. */
  postgresStepRowsMax: 5000,
  /** Pages of changes that stay in memory for the watches that have not read them yet. */
  postgresRecentPagesCountMax: 8,
  /** Largest transaction in text form, where bytes may be Base64. */
  kvInputBytesMax: 4 * mib,
  /** Rows read synchronously instead of on the thread pool, if the disk is fast enough. */
  promptRowsCountMax: 16,
  /** The Bloom filter of keys, which is effective up to about ten million, and the misses after which it is built. */
  kvFilterBytes: 16 * mib,
  kvFilterMissesMin: 8192,
  /** LevelDB's write buffer. The disk reserve must hold the logs of two, besides those of the index. */
  kvWriteBufferBytes: 8 * mib,
  /** Values per database read. Each may be as large as a transaction. */
  kvValuesReadCountMax: 32,
  /** Raft entries that change nothing and are applied before the applied index is persisted. */
  kvUnwrittenEntriesMax: 1024,
  /** Bytes of transactions queued for commit. Further ones are refused. */
  kvQueueBytesMax: 64 * mib,
  /** Transactions and bytes per group commit. A batch is full when it reaches either. */
  kvBatchCountMax: 1024,
  kvBatchBytesMax: 8 * mib,
} as const;
