// Shared limits of connections and streams in every protocol: counts, flow-control windows and timeouts.

import { kib, mib } from '../units.js';

export const connectionLimits = {
  connectionsCountMax: 16_384,
  streamsPerSessionCountMax: 256,
  frameBytesMax: mib,
  /** Timeout for the bytes that show a new connection's protocol. */
  firstBytesMillisecondsMax: 10_000,
  /** Idle timeout of an HTTP/1.1 keep-alive connection. */
  idleConnectionMillisecondsMax: 75_000,
  /** Inactivity timeout in the middle of an unauthenticated request. */
  anonymousStallMillisecondsMax: 10_000,
  /** Stream resets after which a client is asked to open a new session. */
  streamResetsCountMax: 500,
  /** HTTP/2 receive windows: the first one of a stream, and that of a session. */
  streamWindowBytes: 64 * kib,
  sessionWindowBytes: 16 * mib,
  /** On any link, a busy stream's window grows to this, budget permitting. */
  baseStreamWindowBytes: mib,
  /** Memory per HTTP/2 session, above which streams are refused. Covers a window and two pieces for every stream. */
  sessionMemoryMebibytesMax: 1024,
  /** A request or response body that makes no progress for this long is aborted. */
  stalledBodyMillisecondsMax: 300_000,
  /** After an early error the server drains the request so that the response arrives, until it is idle this long. */
  lingerSilentMilliseconds: 5_000,
  /** Grace period in which calls aborted at the end of a drain can still send their errors. */
  abortGraceMillisecondsMax: 500,
  /** Decoded size of an HTTP/2 request's headers, which counts 32 extra bytes per field. */
  headerListBytesMax: 64 * kib,
  /** A smaller WINDOW_UPDATE is unproductive, and is charged to the flood budget. */
  windowUpdateBytesMin: kib,
} as const;
