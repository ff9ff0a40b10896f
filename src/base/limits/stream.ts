// Shared limits of live streams.

import { kib, mib } from '../units.js';

export const streamLimits = {
  /** Approximate memory overhead per record. */
  streamRecordHeadBytes: 256,
  /** Records and bytes per stored piece. The records' lengths and timestamps form one metadata row. */
  pieceRecordsCountMax: 4096,
  pieceBytesMax: 4 * mib,
  /** Bytes delivered to a reader per step, unless one record is longer. */
  followedBytesMax: 64 * kib,
} as const;
