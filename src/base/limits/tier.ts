// Limits of a tier: a server in front of an upstream.

export const tierLimits = {
  /** The pause between two probes of the upstream. It bounds how long a tier accepts revoked credentials. */
  upstreamProbePauseMilliseconds: 1000,
  /** The upstream counts as away if it does not respond to a probe, and sends nothing else, for this long. */
  upstreamSilenceMillisecondsMax: 3000,
  /** How many such periods a probe may wait behind other data, on a saturated link. */
  upstreamProbePeriodsCountMax: 5,
  /** A local copy is read without another lookup for this long after the upstream has reported the blob. */
  upstreamPresenceMilliseconds: 5000,
  /** How long a tier reports that its upstream has refused a blob for lack of space. */
  upstreamRefusalReportedMilliseconds: 60_000,
  /** Entries in each of a tier's tables of recent responses. */
  upstreamResponsesCountMax: 65_536,
  /** Concurrent downloads that become copies. Further blobs are only passed on. */
  upstreamFetchesCountMax: 512,
  /** The size limit of a tier is at least this multiple of the largest blob that it copies. */
  tierSizeFactorMin: 4,
  /** Callers whose permissions a tier remembers. */
  tierCallersCountMax: 4096,
  /** A tier presents the credentials of an active caller to the upstream at least this often. */
  tierCallerRecheckMilliseconds: 60_000,
  /** Concurrent checks of remembered callers, after accounts have changed. */
  tierCallerRechecksCountMax: 8,
  /** How long after its last contact with the upstream a tier still admits the callers that it remembers. */
  tierOfflineAccessMilliseconds: 24 * 3_600_000,
  /** The interval at which a tier saves the time of its last contact. */
  tierSaveMilliseconds: 60_000,
} as const;
