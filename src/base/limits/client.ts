// Shared limits of the client library. Browsers receive this group.

import { kib, mib } from '../units.js';

export const clientLimits = {
  /** The HTTP/2 receive window of a session. */
  clientSessionWindowBytes: 32 * mib,
  /** Initial window of a stream that carries blobs. */
  clientFirstStreamWindowBytes: 128 * kib,
  /** Idle time after which the client pings the server. */
  clientPingIntervalMilliseconds: 10_000,
  /** Default timeouts: connecting, and inactivity during a short response. */
  clientConnectMilliseconds: 5000,
  clientSilenceMilliseconds: 30_000,
  /** Retries per call, and the initial backoff. */
  clientRetriesCount: 5,
  clientRetryMilliseconds: 100,
  /** Concurrent transfers per client, whatever the server recommends. */
  clientTransfersCountMax: 64,
  /** Concurrent transfers in a browser, which has six connections per server. The rest stay free for short calls. */
  browserTransfersCount: 4,
  /** Digests per negotiation request. */
  negotiateCountMax: 8192,
  /** Blobs up to this size are sent with BatchWrite, at most `batchWriteBytesMax` per request. */
  batchedBlobBytesMax: 64 * kib,
  batchWriteBytesMax: 4 * mib,
  /** Total size of the blobs in one BatchRead. With framing, the response stays below `responseBytesMax`. */
  batchReadBytesMax: 2 * mib + 512 * kib,
  /** Payload of one upload message, and size of the reads from a file that is uploaded. */
  uploadChunkBytes: mib,
  /** Bytes that the client buffers to hash a stream for which the caller gave no digest. Node spools a longer one. */
  unnamedSourceBytesMax: 64 * mib,
  /** Default number of the file client's connections. */
  fileConnectionsCount: 16,
  /** Consecutive attempts without progress at an upload part or a download. */
  fileStalledAttemptsCountMax: 5,
  /** Initial size of an upload part. */
  filePartBytes: 8 * mib,
  /** Shorter bodies are not compressed. */
  fileCompressBytesMin: 1 * kib,
  /** Rounds in which `sync` rereads the files that have changed before their upload. */
  syncRoundsCountMax: 3,
} as const;
