// Live streams.

const kib = 1024;
const mib = 1024 * kib;

export const streamsLimits = {
  /** Bytes of a stream's key, in UTF-8. */
  streamKeyBytesMax: 1024,
  /** Bytes of the name that a publisher gives itself. */
  publisherNameBytesMax: 64,
  /** Bytes of a record: an answer that has one, and says where it belongs, still fits `responseBytesMax`. */
  streamRecordBytesMax: 3 * mib - 128,
  /** Memory that a record takes beside its bytes, about. */
  streamRecordHeadBytes: 256,
  /** Records that are stored together, in one piece: their lengths and times make a row of the metadata. */
  pieceRecordsCountMax: 4096,
  pieceBytesMax: 4 * mib,
  /** So many small pieces in a row become one. */
  joinedPiecesCount: 16,
  /** Memory for what a publisher has sent and what waits to be stored, at which the next records are not read. */
  publishedBytesWaitingMax: 4 * mib,
  /** How long a publisher over plain HTTP may have nothing to say: a day. */
  publisherSilentMillisecondsMax: 24 * 3600 * 1000,
  /** Memory for what a client has published and may have to send again, at which it waits. */
  publishedBytesKeptMax: 16 * mib,
  /** Calls of a client in a row that fail sooner than after `steadyCallMilliseconds`, and bring a stream no further. */
  streamRetriesCountMax: 20,
  steadyCallMilliseconds: 10_000,
  /** The latest pieces of all streams, which most readers want. */
  recentPiecesBytesMax: 64 * mib,
  /** A reader who is not further behind shares what it reads with the others. */
  sharedPieceBytesMax: 4 * mib,
  /** Bytes that one reader is given at once, unless a record is longer. */
  followedBytesMax: 64 * kib,
  /** How long other nodes may take to say how many readers they have. */
  readersQueryMillisecondsMax: 1000,
  /** The time that a stream's bit rate is an average of. */
  bitRateMilliseconds: 10_000,
  /** Pause between searches for streams that are over and have no blob, or were removed and have pieces. */
  streamSweepMilliseconds: 30_000,
  /** Pause before a stream is tried again that had no room as a blob. */
  streamBackpressureMilliseconds: 600_000,
} as const;
