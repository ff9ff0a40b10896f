// Shared limits of the metadata store and its engines: Raft, etcd and PostgreSQL.

import { kib, mib } from '../units.js';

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
  /** Delay before rows are reloaded after their watch has failed. */
  followRetryMilliseconds: 1000,
  /** Backoff between retries, and before a disconnected watch resumes. */
  kvRetryMilliseconds: { first: 20, most: 1000 },
  /** Connections of one server to PostgreSQL. Range reads use at most half of them. */
  postgresConnectionsCountMax: 8,
  /** Timeout of one PostgreSQL request. */
  postgresAttemptMillisecondsMax: 8000,
  /** Rows that one PostgreSQL request counts or sweeps. */
  postgresStepRowsMax: 5000,
  /** Values per database read, unless those before them were small. Each may be as large as a transaction. */
  kvValuesReadCountMax: 32,
  /** Transactions per group commit. */
  kvBatchCountMax: 1024,
  /** Bytes of entries in one message between Raft nodes. */
  raftMessageBytesMax: mib,
  /** Inactivity after which a connection between Raft nodes counts as broken. */
  raftSilenceMilliseconds: 3000,
  /** A leaderless node reports the voters that it has not heard from for this long. Exceeds the election timeout. */
  raftSilentPeerMilliseconds: 2500,
  /** Timeout of a proposal or read. */
  raftRequestTicks: 200,
  /** Timeout of a call to the leader, including retries. */
  raftCallMillisecondsMax: 10_000,
  /** Retry interval for bootstrapping or joining a group, and the timeout of the handshake with a peer. */
  raftJoinMilliseconds: 200,
  raftHelloMillisecondsMax: 1000,
} as const;
