// Limits of live streams.

const kib = 1024;
const mib = 1024 * kib;

export const streamsLimits = {
  /** Longest stream key, in UTF-8. */
  streamKeyBytesMax: 1024,
  /** Longest name by which a publisher identifies itself. */
  publisherNameBytesMax: 64,
  /** Largest record. A response with one record and its position still fits `responseBytesMax`. */
  streamRecordBytesMax: 3 * mib - 128,
  /** Approximate memory overhead per record. */
  streamRecordHeadBytes: 256,
  /** Records and bytes per stored piece. The records' lengths and timestamps form one metadata row. */
  pieceRecordsCountMax: 4096,
  pieceBytesMax: 4 * mib,
  /** This many consecutive small pieces are merged into one. */
  joinedPiecesCount: 16,
  /** Backpressure: the server stops reading from a publisher that has this many bytes waiting to be stored. */
  publishedBytesWaitingMax: 4 * mib,
  /** Idle timeout of a publisher over plain HTTP: a day. */
  publisherSilentMillisecondsMax: 24 * 3600 * 1000,
  /** Unacknowledged bytes that a publishing client buffers for resending before it blocks. */
  publishedBytesKeptMax: 16 * mib,
  /** A client gives up after this many consecutive calls that fail within `steadyCallMilliseconds` without progress. */
  streamRetriesCountMax: 20,
  steadyCallMilliseconds: 10_000,
  /** Size of the cache of the newest pieces of all streams, which most readers want. */
  recentPiecesBytesMax: 64 * mib,
  /** A reader within this many bytes of a stream's end shares the pieces that it loads with other readers. */
  sharedPieceBytesMax: 4 * mib,
  /** Bytes delivered to a reader per step, unless one record is longer. */
  followedBytesMax: 64 * kib,
  /** Timeout for querying other nodes for their reader counts. */
  readersQueryMillisecondsMax: 1000,
  /** Window over which a stream's bit rate is averaged. */
  bitRateMilliseconds: 10_000,
  /** Interval of the scan for ended streams that have no blob yet, and for deleted streams that still have pieces. */
  streamSweepMilliseconds: 30_000,
  /** Delay before retrying to store an ended stream as a blob after running out of space. */
  streamNoSpaceRetryMilliseconds: 600_000,
} as const;
