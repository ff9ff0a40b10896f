// Shared limits of a tier: a server in front of an upstream.

import { mib } from '../units.js';

export const tierLimits = {
  /** The pause between two probes of the upstream. It bounds how long a tier accepts revoked credentials. */
  upstreamProbePauseMilliseconds: 1000,
  /** The upstream counts as away if it does not respond to a probe, and sends nothing else, for this long. */
  upstreamSilenceMillisecondsMax: 3000,
  /** A local copy is read without another lookup for this long after the upstream has reported the blob. */
  upstreamPresenceMilliseconds: 5000,
  /** Entries in each of a tier's tables of recent responses. */
  upstreamResponsesCountMax: 65_536,
  /** The size limit of a tier is at least this multiple of the largest blob that it copies. */
  tierSizeFactorMin: 4,
  /** The bytes of batch reads that a tier has requested at once. They fill a link of 1 Gbit/s with a round trip of 130 ms. */
  batchedDownloadsBytesMax: 16 * mib,
  /** An upload takes over from one of the same content after that has waited this long for its own client. A single read waits this long for a batch. */
  leaderPatienceMilliseconds: 2000,
  /** A tier presents the credentials of an active caller to the upstream at least this often. */
  tierCallerRecheckMilliseconds: 60_000,
} as const;
