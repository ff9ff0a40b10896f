// Shared limits of memory. All slow senders and readers share one budget.

import { kib, mib } from '../units.js';

export const memoryLimits = {
  defaultIndexMemoryBytes: 1024 * mib,
  /** Memory budget shared by all streams, in addition to each stream's minimum. */
  streamBudgetBytes: 64 * mib,
  /** The share of `streamBudgetBytes` open to any stream. The rest is reserved for readers that have proved fast. */
  unprovenBudgetBytes: 32 * mib,
  /** The share in which a download may take up to 1 MiB at once, to wait for the disk only once. */
  eagerBudgetBytes: 16 * mib,
  /** Size of a download's first read. Reads double as the client consumes them. */
  firstReadBytes: 64 * kib,
  /** Shorter buffers are cheaper to leave to the garbage collector than to pool, or to free. */
  pooledBufferBytesMin: kib + 1,
  freedBufferBytesMin: 8 * kib,
  /** A transfer is stalled if one piece is not consumed or sent for this long. Its buffers are then freed. */
  stalledPieceMilliseconds: 1000,
  /** Each half of V8's young generation, in every thread of a server. V8 would let it grow to 64 MiB. */
  semiSpaceMebibytes: 8,
} as const;
