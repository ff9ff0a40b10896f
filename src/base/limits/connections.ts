// Limits of connections and streams in every protocol: counts, flow-control windows and timeouts.

const kib = 1024;
const mib = 1024 * kib;

export const connectionsLimits = {
  /** Bytes read from a new connection to detect its protocol, and the timeout for them. */
  firstBytesMax: 24,
  firstBytesMillisecondsMax: 10_000,
  /** Timeout for request headers. The whole request has none, since uploads may be long. */
  headersMillisecondsMax: 60_000,
  /** Idle timeout of an HTTP/1.1 keep-alive connection. */
  idleConnectionMillisecondsMax: 75_000,
  /** Requests with longer headers or a longer path skip the fast path for GETs and go to Node's HTTP server. */
  plainHeadersBytesMax: 2 * kib,
  plainPathBytesMax: 4 * kib,
  connectionsCountMax: 16_384,
  /** Upper bound on the default number of worker threads. */
  defaultWorkersCountMax: 4,
  /** Consecutive failed worker starts after which a server without workers gives up, and their backoff. */
  workerStartsCountMax: 5,
  workerStartPauseMilliseconds: { first: 100, most: 30_000 },
  /** Longest preamble that passes the peer address of a forwarded connection to the main thread. */
  forwardingPreambleBytesMax: 4096,
  /** Cached host names that have passed the host check. */
  hostsRememberedCountMax: 64,
  streamsPerSessionCountMax: 256,
  /** HTTP/2 streams per thread and listener. Above this, each session gets only `streamsPerSessionCountMin`. */
  streamsCountMax: 16_384,
  streamsPerSessionCountMin: 2,
  /** Requests in flight that are rejected or need no permission, per thread: in total, and per client address. */
  anonymousRequestsCountMax: 1024,
  anonymousRequestsByAddressCountMax: 256,
  /** Inactivity timeout in the middle of an unauthenticated request. */
  anonymousStallMillisecondsMax: 10_000,
  /**
   * Stream resets after which a client is asked to open a new session. The second is Node's own limit per second, which
   * also counts late resets that raise no event.
   */
  streamResetsCountMax: 500,
  nodeStreamResetsCountMax: 100_000,
  /** HTTP/2 receive windows: the first one of a stream, and that of a session. */
  streamWindowBytes: 64 * kib,
  sessionWindowBytes: 16 * mib,
  /** On any link, a stream's window grows to this over its first `windowGrowthBytes`, budget permitting. */
  baseStreamWindowBytes: mib,
  windowGrowthBytes: 128 * kib,
  /** Beyond that, a window covers the bytes of this many round trips, up to a maximum. */
  windowRoundTripsCount: 4,
  roundTripMillisecondsMax: 1000,
  streamWindowBytesMax: 16 * mib,
  /** The share of `streamBudgetBytes` open to windows above the base size, so that other streams can still reach that. */
  largeWindowsBudgetBytes: 24 * mib,
  /**
   * The bytes by which the streams of a used connection may exceed their windows. The first window, this and one more
   * message must fit in `clientReplayBufferBytesMax`, also in released clients.
   */
  overdraftBytes: 896 * kib,
  /** Such connections per thread and listener, and the unconsumed excess at which one loses its overdraft. */
  overdraftsCountMax: 8,
  overdrawnBytesMax: 4 * mib,
  /** Consumed bytes are announced at half a window, or at this many. */
  unannouncedWindowBytesMax: 512 * kib,
  frameBytesMax: mib,
  /** Memory per HTTP/2 session, above which streams are refused. Covers a window and two pieces for every stream. */
  sessionMemoryMebibytesMax: 1024,
  /** A request or response body that makes no progress for this long is aborted. */
  stalledBodyMillisecondsMax: 300_000,
  /** After an early error the server drains the request so that the response arrives, until it is idle this long. */
  lingerSilentMilliseconds: 5_000,
  /** Total duration of a lingering close. */
  lingerMillisecondsMax: 60_000,
  /** Approximate bytes drained in a lingering close. */
  lingerBytesMax: 1024 * mib,
  /** Longest configurable time for in-flight calls to finish at shutdown: a day. */
  drainSecondsMax: 24 * 3600,
  /** Grace period in which calls aborted at the end of a drain can still send their errors. */
  abortGraceMillisecondsMax: 500,
  /** After the drain, all closing steps together wait this long for the metadata engine and the upstream. */
  shutdownMillisecondsMax: 4000,
  /** The bucket gets this much longer, so that a database that is down cannot prevent a session's last objects. */
  shutdownBucketMilliseconds: 2000,
} as const;
