// Limits of namespaces, grants, quotas, links, OIDC and the audit log.

export const namespaceLimits = {
  namespaceCharactersMax: 128,
  /** Grants of one account or token. */
  grantsCountMax: 64,
  /** Namespaces that have settings. Every server keeps them in memory. */
  configuredNamespacesCountMax: 1000,
  /** The least that a version, an upload, a pin, a stream, or an object or lock of git-lfs counts in a quota. */
  quotaRowBytesMin: 1024,
  /** The same for a cache key. */
  quotaKeyBytesMin: 128,
  /** Namespaces whose bytes a server remembers, apart from those with writes in flight. A quota with `*` has many. */
  quotaTalliesCountMax: 10_000,
  /** The share of a quota above which names count as crowding out the cache keys. */
  quotaCrowdedFraction: 0.9,
  /** The age at which a write makes a server count a namespace's bytes again, which finds those of other servers. */
  quotaCountMilliseconds: 30_000,
  /** After a count, the next one waits this many times as long as it took. */
  quotaCountPauseFactor: 4,
  /** The same for a pass over the cache keys, which also rests while it runs. */
  quotaPassPauseFactor: 2,
  /** A namespace over its quota keeps cache keys for this share of it, so that the next write does not exceed it again. */
  quotaTrimFraction: 0.9,
  /** The share of a cache that all quotas together can reserve. */
  quotaReservedFraction: 0.8,
  /** Writes of cache keys whose outputs are being counted. Further ones are left to the next count. */
  quotaPendingKeysCountMax: 1024,
  /** The lifetime of a signed link: by default, and at most. */
  linkSeconds: 3600,
  linkSecondsMax: 30 * 24 * 3600,
  /** The age at which an issuer's keys are fetched again, in the background. */
  issuerKeysRefreshMilliseconds: 10 * 60_000,
  /** How long an issuer's keys are used while it is away. */
  issuerKeysMillisecondsMax: 24 * 3600_000,
  /** The time between two fetches from one issuer, which tokens with unknown keys cause. */
  issuerFetchPauseMilliseconds: 5000,
  issuerFetchMillisecondsMax: 5000,
  issuerResponseBytesMax: 256 * 1024,
  /** The lifetime of a token that was created with an OIDC token, unless the issuer's settings give another. */
  exchangedTokenSeconds: 3600,
  exchangedTokenSecondsMax: 24 * 3600,
  /** Such a token must also fit into `credentialCharactersMax` as a Basic password. */
  exchangedTokenCharactersMax: 6000,
  /** The JSON of the claims that such a token carries. */
  carriedClaimsBytesMax: 1024,
  /** How often the file of `--oidc` is read, and how long a change must last before it applies. */
  issuersPollMilliseconds: 5000,
  issuersSettleMilliseconds: 500,
  /** Each text of the writer that is stored with a key or a version. */
  writerTextCharactersMax: 256,
  /** The parsed addresses of `X-Forwarded-For` that a thread remembers. */
  forwardedAddressesCountMax: 4096,
  /** The budgets, and the uses of credentials, that the audit log remembers. */
  auditCallersCountMax: 10_000,
  /** How often the use of one credential from one address is logged. */
  auditUseMilliseconds: 10 * 60_000,
  /** Refusals of one caller and method that get a line each, between two reports. */
  auditRepeatsCountMax: 10,
  /** Lines of one kind and account that the audit log takes in a burst. */
  auditBurstCountMax: 1000,
  /** Lines per second after that: of refusals and failed logins, which anyone can cause, of writes, and of each other kind. */
  auditRefusalsPerSecondMax: 2,
  auditWritesPerSecondMax: 2000,
  auditChangesPerSecondMax: 200,
  /** Lines that wait for the disk. */
  auditWaitingCountMax: 10_000,
  /** How soon dropped and repeated lines are reported. */
  auditDroppedReportMilliseconds: 10_000,
  auditTextCharactersMax: 512,
  auditListCountMax: 64,
} as const;
