// Shared limits of the handlers of requests, in every protocol.

import { kib, mib } from '../units.js';

export const callLimits = {
  /** Largest block of the block service. A response with one block still fits `responseBytesMax`. */
  numberedBlockBytesMax: 3 * mib - 64,
  /** Digests per NegotiateBlobs or FindMissing request. A response that lists them all fits `responseBytesMax`. */
  digestsPerRequestCountMax: 65_536,
  /** Requests of the methods that take lists. `digestsPerRequestCountMax` digests fit, even as JSON. */
  listMessage: { bytesMax: 8 * mib, fieldsCountMax: 262_144 },
  /** Requests of the methods that need no credentials. A login with the longest password fits, even as JSON. */
  publicMessage: { bytesMax: 8 * kib, fieldsCountMax: 64 },
  /** Memory charged for each decoded field. */
  decodedFieldBytes: 96,
  /** Responses are paginated or truncated to this size, since stock gRPC clients reject 4 MiB. */
  responseBytesMax: 3 * mib,
  /** Shorter responses are not compressed. */
  responseCompressBytesMin: kib,
  /** Any compressed body may expand to this many bytes. */
  decodedBodyBytesFree: 64 * mib,
  /** Files per batch upload or download. */
  batchFilesCountMax: 1000,
  /** Files of one batch that are received but not yet durable. */
  batchFilesInFlightCountMax: 128,
  /** Largest LMOF body other than an upload, and largest metadata before the file content in version 2. */
  lmofMetadataBytesMax: 64 * kib,
  /** Bytes of blobs that the server accepts per BatchWrite. Cairn's own client sends less. */
  batchWriteAcceptedBytesMax: 16 * mib,
  /** Concurrent blob reads per batch. */
  batchConcurrencyMax: 64,
  /** Digests looked up per event loop turn, so that other requests can run in between. */
  lookupSliceCountMax: 1024,
  /** Unprocessed bytes of a fast path request at which its sender is paused. */
  fastPathHeldBytesMax: 32 * kib,
  /** Memory budget shared by all RPCs, for fully buffered messages and for responses assembled from blobs. */
  messageBudgetBytes: 256 * mib,
  /** Responses up to this size are copied next to their envelope header. */
  fastPathCopiedBytesMax: 16 * kib,
  /** Payload of one Download message. */
  downloadMessageBytesMax: 256 * kib,
  /** Interval of progress reports from a long-running call. */
  progressReportMilliseconds: 1000,
  /** Longest error message for one item of a batch. */
  itemMessageCharactersMax: 96,
} as const;
