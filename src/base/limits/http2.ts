// HTTP/2 as we speak it ourselves. Windows, streams and time-outs that concern every protocol are in `connections.ts`.

const kib = 1024;
const mib = 1024 * kib;

export const http2Limits = {
  /** Bytes of a request's headers, each with 32 more: as they are sent, in how many frames, and decoded. */
  headerBlockBytesMax: 64 * kib,
  headerFramesCountMax: 32,
  headerListBytesMax: 64 * kib,
  /**
   * Frames that bring nobody further: pings, settings, resets, empty data, windows that widen by less than `windowUpdateBytesMin`.
   * So many are taken at once, so many a second for ever, and so many for each frame of data that we send.
   */
  idleFramesCountMax: 10_000,
  idleFramesPerSecondMax: 1000,
  idleFramesPerAnswerCountMax: 4,
  windowUpdateBytesMin: kib,
  /** Memory that short frames are gathered in before they are written, and how many pieces of it are kept unused. */
  frameBufferBytes: 64 * kib,
  frameBuffersSpareCountMax: 64,
  /** Longest payload that is copied there. */
  copiedPayloadBytesMax: 8 * kib,
  /** Largest frame, if the peer takes one, and bytes that are handed to the socket in one go. */
  sentFrameBytesMax: 256 * kib,
  socketWriteBytesMax: mib,
  /** Bytes that a peer leaves unread, at which we stop reading what it sends. */
  unsentSessionBytesMax: 4 * mib,
  /** Time between two looks at whether a connection is used. */
  silentSessionMilliseconds: 300_000,
  /** Time in which a peer that is asked to open no more streams has to confirm that. */
  goAwayMillisecondsMax: 1000,
} as const;
