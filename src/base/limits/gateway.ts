// Shared limits of the gateways for build tools.

import { kib, mib } from '../units.js';

export const gatewayLimits = {
  /** Namespaces that a measurement reports one by one. */
  namespacesMeasuredCountMax: 10_000,
  /** Key records per step of a scan of the namespaces, and the values that it reads concurrently. */
  namespacePageCountMax: 512,
  namespaceReadsCountMax: 16,
  /** The smallest upload that can be resumed. */
  resumableBlobBytesMin: 4 * mib,
  /** Batch size advertised to Remote Execution API clients. With framing, a response still fits `responseBytesMax`. */
  remoteBatchBytesMax: 2 * mib - 256 * kib,
  /** Largest HTTP cache value that is parsed for references to other blobs. */
  namingValueBytesMax: 4 * mib,
  /** Chunks per split or spliced blob: as many digests as fit in one message. */
  remoteChunksCountMax: 32_768,
  /** Blobs that one action result references, including those in its output directories. */
  remoteOutputsCountMax: 1_000_000,
  /** Concurrent metadata lookups of git-lfs objects. */
  lfsLookupsCountMax: 32,
} as const;
