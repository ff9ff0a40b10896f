// Shared limits of accounts, tokens, certificates, quotas and the audit log.

export const accessLimits = {
  tokenLabelCharactersMax: 128,
  /** Unexpired short tokens of one account. Each takes two rows of the metadata. */
  shortTokensPerAccountCountMax: 250_000,
  issuerResponseBytesMax: 256 * 1024,
  /** Redeemed transport tokens remembered to prevent replay. Each is forgotten after one token lifetime. */
  spentTokensCountMax: 65_536,
  /** Transport tokens that one HTTP/2 session may own. */
  tokensPerSessionCountMax: 64,
  /** How long before a certificate expires a warning is raised. */
  certificateExpiryWarningMilliseconds: 21 * 24 * 3600 * 1000,
  /** Longest accepted `Authorization` header. Cairn's own tokens have about 250 characters, OIDC tokens 2,000. */
  credentialCharactersMax: 8192,
  /** Size of the cache of verified credentials. */
  credentialCacheCountMax: 4096,
  /** Names, addresses and wrong passwords for which failed logins are tracked, each. */
  failedLoginsRememberedCountMax: 16_384,
  /** Lifetime of an unused refresh token. */
  refreshTokenSeconds: 30 * 24 * 3600,
  /** Delay before a failed watch on the accounts is restarted. */
  accountWatchRetryMilliseconds: 1000,
  /** The age at which a write makes a server count a namespace's bytes again, which finds those of other servers. */
  quotaCountMilliseconds: 30_000,
  /** Each text of the writer that is stored with a key or a version. */
  writerTextCharactersMax: 256,
  /** The budgets, and the uses of credentials, that the audit log remembers. */
  auditCallersCountMax: 10_000,
} as const;
