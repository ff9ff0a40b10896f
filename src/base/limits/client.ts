// Limits of the client library.

const kib = 1024;
const mib = 1024 * kib;

export const clientLimits = {
  /** The client's HTTP/2 receive window for a busy stream on any link, and its window per session. */
  clientBaseStreamWindowBytes: 2 * mib,
  clientSessionWindowBytes: 32 * mib,
  /** Initial window of a stream that carries blobs, and the bytes to read before each growth. */
  clientFirstStreamWindowBytes: 128 * kib,
  clientWindowGrowthIntervalBytes: 512 * kib,
  /** Largest HTTP/2 frame a client accepts. */
  clientFrameBytesMax: mib,
  /** Idle time after which the client pings the server, and the ping timeout. */
  clientPingIntervalMilliseconds: 10_000,
  clientPingMillisecondsMax: 10_000,
  /** Default timeouts: connecting, inactivity during a short response, and inactivity during a stream. */
  clientConnectMilliseconds: 5000,
  clientSilenceMilliseconds: 30_000,
  clientStreamSilenceMilliseconds: 300_000,
  /** Retries per call, and the initial and maximum backoff. */
  clientRetriesCount: 5,
  clientRetryMilliseconds: 100,
  clientRetryMillisecondsMax: 10_000,
  /** Streams canceled on one session before the client opens another. Servers close it after 1,000 in a row. */
  clientCanceledStreamsCountMax: 500,
  /** Consecutive retries of a call that the server refused without processing it. */
  clientRefusalsCountMax: 16,
  /** Bytes of a streamed request buffered for retrying a refused call: more than a server accepts before processing. */
  clientReplayBufferBytesMax: 2 * mib,
  /** The client discards an unused transport token at this age, because the server will soon expire it. */
  clientTokenMillisecondsMax: 30_000,
  /** Concurrent transfers per client, whatever the server recommends. */
  clientTransfersCountMax: 64,
  /** Bytes in flight in a bulk transfer, and the most that one blob, file or batch counts for. */
  transfersInFlightBytesMax: 16 * mib,
  transferShareBytesMax: 4 * mib,
  /** Concurrent transfers in a browser, which has six connections per server. The rest stay free for short calls. */
  browserTransfersCount: 4,
  /** Slowest upload that a browser client tolerates. It cannot see progress, so this sets the whole timeout. */
  browserBytesPerSecondMin: 4 * kib,
  /** Digests per negotiation request. */
  negotiateCountMax: 8192,
  /** Blobs and bytes per batch that `putMany` takes from its source. A batch is full when it reaches either. */
  putBatchCountMax: 4096,
  putBatchBytesMax: 16 * mib,
  /** Batches that `putMany` has read from its source but not yet fully started to upload. */
  putBatchesInFlightCountMax: 2,
  /** Blobs up to this size are sent with BatchWrite, at most `batchWriteBytesMax` per request. */
  batchedBlobBytesMax: 64 * kib,
  batchWriteBytesMax: 4 * mib,
  /** Total size of the blobs in one BatchRead. With framing, the response stays below `responseBytesMax`. */
  batchReadBytesMax: 2 * mib + 512 * kib,
  /** Payload of one upload message, and size of the reads from a file that is uploaded. */
  uploadChunkBytes: mib,
  /** Bytes that the client buffers to hash a stream for which the caller gave no digest. Node spools a longer one. */
  unnamedSourceBytesMax: 64 * mib,
  /** Chunks of a file that are read ahead of the one being consumed. */
  fileReadsAheadCount: 1,

  /** File client defaults: retries, initial backoff, connections, and cached files. */
  fileRetriesCount: 3,
  fileRetryMilliseconds: 1000,
  fileConnectionsCount: 16,
  fileCacheCountDefault: 1000,
  /** Consecutive attempts without progress at an upload part or a download; attempts at a whole upload. */
  fileStalledAttemptsCountMax: 5,
  fileUploadsCountMax: 3,
  /** Downloaded bytes withheld from the caller until their chunk is verified. Default chunks are at most 2 MiB. */
  unverifiedChunkBytesMax: 4 * mib,
  /** Chunks of a manifest inlined in a download's header: 800 characters, where proxies allow 4 KiB for all headers. */
  inlineManifestChunksCountMax: 8,
  /** Initial size of an upload part. */
  filePartBytes: 8 * mib,
  /** For rereadable content, parts double up to this size (proxies limit it too) while each is faster than this. */
  filePartBytesMax: 256 * mib,
  filePartMilliseconds: 1000,
  /** Largest response that is not file content. */
  fileResponseBytesMax: 16 * mib,
  /** A buffer of up to this size may be a slab from which Node allocates for unrelated owners. */
  sharedSlabBytesMax: 65 * kib,
  /** Read buffer of each file client connection. */
  fileReadBytes: 256 * kib,
  /** Response bodies from this size bypass Node's HTTP parser, at the cost of the connection. */
  fileLongBodyBytesMin: 32 * mib,
  /** Each of the buffers that such a body is read into. */
  fileLongReadBytes: mib,
  /** Shorter bodies are not compressed. */
  fileCompressBytesMin: 1 * kib,
} as const;
