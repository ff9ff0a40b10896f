// The client.

const kib = 1024;
const mib = 1024 * kib;

export const clientLimits = {
  /** Widest receive window of a client for one stream, and its window for all streams of a session together. */
  clientStreamWindowBytes: 2 * mib,
  clientSessionWindowBytes: 32 * mib,
  /** First window of a stream that carries blobs, and the pieces of 16 KiB that must be read before it widens. */
  clientFirstStreamWindowBytes: 128 * kib,
  clientEarnedReadsCountMin: 32,
  /** Largest HTTP/2 frame a client accepts. */
  clientFrameBytesMax: mib,
  /** Silence after which a client pings the server, and how long it waits for the answer. */
  clientPingIntervalMilliseconds: 10_000,
  clientPingMillisecondsMax: 10_000,
  /** A client's default timeouts: for connecting, for silence during a short answer, and for silence during a stream. */
  clientConnectMilliseconds: 5000,
  clientSilenceMilliseconds: 30_000,
  clientStreamSilenceMilliseconds: 300_000,
  /** Retries of a call, the first pause between them, and the longest. */
  clientRetriesCount: 5,
  clientRetryMilliseconds: 100,
  clientRetryMillisecondsMax: 10_000,
  /**
   * Streams that a client cancels on one session before it opens another: servers end a session that resets a thousand in a row.
   */
  clientGivenUpStreamsCountMax: 500,
  /** Times in a row that a call is repeated because the server refused it before processing it. */
  clientRefusalsCountMax: 16,
  /** Bytes of a streamed request kept for such a repetition: more than a server accepts before it processes the request. */
  clientKeptEnvelopesBytesMax: 2 * mib,
  /** Age after which a client does not begin to use a token, because the server lets unused tokens expire soon after. */
  clientTokenMillisecondsMax: 30_000,
  /** Transfers a client runs at once, whatever a server recommends. */
  clientTransfersCountMax: 64,
  /**
   * Transfers that a web page runs at once. Browsers open six connections
   * to a server, and short calls must not wait for long ones.
   */
  browserTransfersCount: 4,
  /**
   * Slowest upload that a web page waits for. It cannot see how much
   * of a body has been sent, so it allows the whole body this rate.
   */
  browserBytesPerSecondMin: 4 * kib,
  /** Digests in one message of a client's negotiation. */
  negotiateCountMax: 8192,
  /** Size of a group that `putMany` takes from its source: the limit reached first ends the group. */
  putGroupCountMax: 4096,
  putGroupBytesMax: 16 * mib,
  /** Groups that `putMany` has taken from its source, but whose uploads have not all started. */
  putGroupsInFlightCountMax: 2,
  /** Blobs up to this size are sent together in BatchWrite, at most `batchWriteBytesMax` of them in one message. */
  batchedBlobBytesMax: 64 * kib,
  batchWriteBytesMax: 4 * mib,
  /** Blobs asked for in one BatchRead: their sum leaves room for the envelope below `responseBytesMax`. */
  batchReadBytesMax: 2 * mib + 512 * kib,
  /** Bytes of one message of an upload. */
  uploadChunkBytes: mib,
  /** Bytes that a client buffers of a stream for which the caller gave no digest. */
  unnamedSourceBytesMax: 64 * mib,
  /** Reads of a file's chunks that are begun while the one before them is used. */
  fileReadsAheadCount: 1,

  /** Defaults of the file client: attempts, the first pause between them, connections, and files in its cache. */
  fileRetriesCount: 3,
  fileRetryMilliseconds: 1000,
  fileConnectionsCount: 16,
  fileCacheCountDefault: 1000,
  /** Attempts in a row at a part of an upload, or at a download, that bring no byte further; attempts at an upload as a whole. */
  fileStandstillsCountMax: 5,
  fileUploadsCountMax: 3,
  /** Bytes of a downloaded chunk that wait for its check. Default chunks have at most 2 MiB. */
  heldBackBytesMax: 4 * mib,
  /** Chunks of a manifest that a download carries in a header: 800 characters, where proxies allow 4 KiB for all headers. */
  inlineManifestChunksCountMax: 8,
  /** Bytes of one part of an upload, and of an answer that is not a file. */
  filePartBytes: 8 * mib,
  /** Parts of content that can be read again grow up to this, as long as each takes less time than that. Proxies limit them, too. */
  filePartBytesMax: 256 * mib,
  filePartMilliseconds: 1000,
  fileResponseBytesMax: 16 * mib,
  /** Memory of each connection of the file client for what it reads. */
  fileReadBytes: 256 * kib,
  /** From this length on, it is worth a connection to pass by Node's parser. */
  fileLongBodyBytesMin: 32 * mib,
  /** Shorter bodies are not worth compressing. */
  fileCompressBytesMin: 1 * kib,
} as const;
