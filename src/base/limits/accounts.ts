// Limits of accounts, tokens, passwords and certificates.

export const accountsLimits = {
  /** Lifetime of an unredeemed transport token. */
  transportTokenSecondsMax: 60,
  /** Redeemed transport tokens remembered to prevent replay. Each is forgotten after one token lifetime. */
  spentTokensCountMax: 65_536,
  /** Issued transport tokens whose caller is remembered until an HTTP/2 session redeems them. */
  tokenHoldersCountMax: 4096,
  /** Transport tokens that one HTTP/2 session may own. */
  tokensPerSessionCountMax: 64,
  /** How often certificate files are checked for changes, and how long before expiry a warning is raised. */
  certificatesPollMilliseconds: 10_000,
  certificateExpiryWarningMilliseconds: 21 * 24 * 3600 * 1000,
  /** Concurrent password hashes (32 MiB each), and queued ones. Further logins are refused. */
  passwordHashesConcurrencyMax: 2,
  passwordHashesWaitingCountMax: 64,
  /** Password length. The maximum allows a passphrase and adds no noticeable hashing cost. */
  passwordCharactersMin: 8,
  passwordCharactersMax: 1024,
  /** Longest accepted `Authorization` header. Cairn's own tokens have about 250 characters, OIDC tokens 2,000. */
  credentialCharactersMax: 8192,
  /** Size and TTL of the cache of verified credentials. */
  credentialCacheCountMax: 4096,
  credentialCacheMilliseconds: 300_000,
  /** Consecutive failed logins that lock an account name, and the time until one more attempt is allowed. */
  failedLoginsByNameCountMax: 20,
  failedLoginByNameMilliseconds: 30_000,
  /** The same lockout per client address, which many users may share. Registrations count as attempts. */
  failedLoginsByAddressCountMax: 60,
  failedLoginByAddressMilliseconds: 10_000,
  /** Names, addresses and wrong passwords for which failed logins are tracked, each. */
  failedLoginsRememberedCountMax: 16_384,
  /** Lockouts that the health report names, and for how long after the last failure that has caused one. */
  lockoutsReportedCountMax: 16,
  lockoutReportedMilliseconds: 300_000,
  /** Logins queued behind earlier attempts with the same name or address. */
  loginsWaitingCountMax: 1024,
  accountsCountMax: 10_000,
  emailCharactersMax: 254,
  /** Active logins per account. One more revokes the oldest. */
  loginsPerAccountCountMax: 64,
  tokensPerAccountCountMax: 256,
  tokenLabelCharactersMax: 128,
  /** How long retired signing keys may stay valid, and how many are kept. */
  signingKeyOverlapSecondsMax: 90 * 24 * 3600,
  signingKeysEarlierCountMax: 4,
  /** Lifetime of an access token, and of an unused refresh token. */
  accessTokenSeconds: 900,
  refreshTokenSeconds: 30 * 24 * 3600,
  /** How long after entering the password a login may create tokens that outlive it. */
  freshLoginSeconds: 3600,
  /** Interval of credential rechecks for in-flight calls, and consecutive misses that end one: under a minute. */
  credentialsRecheckMilliseconds: 10_000,
  credentialsRechecksMissedCountMax: 4,
  /** Longest lifetime of a long-lived token that has an expiry: a hundred years. */
  lastingTokenSecondsMax: 100 * 365 * 24 * 3600,
  /** Attempts at an account update that conflicts with concurrent updates. */
  accountChangeAttemptsCountMax: 8,
  /** Delay before a failed watch on the accounts is restarted. */
  accountWatchRetryMilliseconds: 1000,
} as const;
