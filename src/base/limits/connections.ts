// Connections and their streams, whatever they carry: how many, how wide, and how long they may be silent.

const kib = 1024;
const mib = 1024 * kib;

export const connectionsLimits = {
  /** Bytes a new connection may send before its protocol is known, and the time it has for the first few. */
  firstBytesMax: 24,
  firstBytesMillisecondsMax: 10_000,
  /** Time for a request's headers. A whole request has no limit, since uploads may be long. */
  headersMillisecondsMax: 60_000,
  /** How long a kept-alive HTTP/1.1 connection may be idle. */
  idleConnectionMillisecondsMax: 75_000,
  /** Longer headers are left to Node's server. */
  plainHeadersBytesMax: 2 * kib,
  connectionsCountMax: 16_384,
  /** Most worker threads of a server when no number is configured. */
  defaultWorkersCountMax: 4,
  /** Failed starts in a row after which a server whose workers have all died gives up, and the pauses between the starts. */
  workerStartsCountMax: 5,
  workerStartPauseMilliseconds: { first: 100, most: 30_000 },
  /** The line that tells the owner's thread the address of the peer of a forwarded connection. */
  tunnelLineBytesMax: 4096,
  /** Host names that were accepted as this server's and need no second check. */
  hostsRememberedCountMax: 64,
  streamsPerSessionCountMax: 256,
  /** Streams of all sessions of one thread and address. Beyond that, a session may only have `streamsPerSessionCountMin`. */
  streamsCountMax: 16_384,
  streamsPerSessionCountMin: 2,
  /** Requests in flight from callers without credentials, in one thread: in total, and from one address. */
  anonymousRequestsCountMax: 1024,
  anonymousRequestsByAddressCountMax: 256,
  /** How long such a caller may be silent in the middle of a request. */
  anonymousStallMillisecondsMax: 10_000,
  /**
   * Streams that a client may reset before it is asked to open another session; and
   * resets a second that Node may count, which include late ones that no event reports.
   */
  streamResetsCountMax: 500,
  streamResetsUntoldCountMax: 100_000,
  /** Bytes that a peer may send on one stream, and on one session, before we have read them. */
  streamWindowBytes: 64 * kib,
  sessionWindowBytes: 16 * mib,
  /** The window of a session's streams, if the budget grants it, once one of them has moved `earnedWindowBytes`. */
  wideStreamWindowBytes: mib,
  earnedWindowBytes: 128 * kib,
  frameBytesMax: mib,
  /** Memory of one HTTP/2 session; streams beyond it are refused. Room for every stream's window and two pieces. */
  sessionMemoryMebibytesMax: 1024,
  /** A body in either direction that moves no byte for this long is given up. */
  stalledBodyMillisecondsMax: 300_000,
  /**
   * After an early refusal the rest of a request is still read, so that the answer arrives: until nothing has come for this long,
   */
  lingerSilentMilliseconds: 5_000,
  /** but no longer than this, */
  lingerMillisecondsMax: 60_000,
  /** and at most about this many bytes. */
  lingerBytesMax: 1024 * mib,
  /** Longest time that an operator may give to calls under way when the server stops: a day. */
  drainSecondsMax: 24 * 3600,
  /** Time in which calls that are broken off at the end of a drain can still send their errors. */
  lastWordsMillisecondsMax: 500,
} as const;
