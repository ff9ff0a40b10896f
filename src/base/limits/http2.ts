// Limits of Cairn's own HTTP/2 server. Windows, stream counts and timeouts are in `connections.ts`.

const kib = 1024;
const mib = 1024 * kib;

export const http2Limits = {
  /** Request headers: encoded size, number of frames, and decoded size, which counts 32 extra bytes per field. */
  headerBlockBytesMax: 64 * kib,
  headerFramesCountMax: 32,
  headerListBytesMax: 64 * kib,
  /**
   * Flood budget: a token bucket for unproductive frames (PING, SETTINGS, RST_STREAM, empty DATA, and WINDOW_UPDATE
   * below `windowUpdateBytesMin`). Its capacity, its refill per second, and its refill per DATA frame sent.
   */
  floodTokensCountMax: 10_000,
  floodTokensPerSecond: 1000,
  floodTokensPerDataFrame: 4,
  windowUpdateBytesMin: kib,
  /** Size of the buffers in which small frames are coalesced. */
  frameBufferBytes: 64 * kib,
  /** Largest payload that is copied into a frame buffer. */
  copiedPayloadBytesMax: 8 * kib,
  /** Largest frame sent, if the peer allows it. */
  sentFrameBytesMax: 256 * kib,
  /** A socket write takes no more frames once it has this many bytes. The largest read of a blob fits, with the heads of its messages. */
  socketWriteBytesMax: mib + kib,
  /** Backpressure: the session stops reading from a peer that has left this many bytes unread. */
  unsentSessionBytesMax: 4 * mib,
  /** Interval of the check for an idle session. */
  silentSessionMilliseconds: 300_000,
  /** Time that a peer has to acknowledge a graceful GOAWAY. */
  goAwayMillisecondsMax: 1000,
} as const;
