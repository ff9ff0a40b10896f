// Accounts, tokens, passwords, certificates.

export const accountsLimits = {
  /** Life of a transport token that nobody redeems. */
  transportTokenSecondsMax: 60,
  /** Redeemed tokens remembered; all are forgotten a token's life later. */
  spentTokensCountMax: 65_536,
  /** Tokens whose callers are remembered until a session owns them. */
  tokenHoldersCountMax: 4096,
  /** Tokens one HTTP/2 session may own. */
  tokensPerSessionCountMax: 64,
  /**
   * Time between checks of the certificate files for changes, and time before a certificate's end at which a warning is given.
   */
  certificatesPollMilliseconds: 10_000,
  certificateEndMilliseconds: 14 * 24 * 3600 * 1000,
  /** Passwords hashed at the same time, which takes 32 MiB each, and passwords that wait for it; further logins are refused. */
  passwordHashesConcurrencyMax: 2,
  passwordHashesWaitingCountMax: 64,
  /** Characters of a password: room for a sentence, which costs nothing noticeable to hash. */
  passwordCharactersMin: 8,
  passwordCharactersMax: 1024,
  /** Longest `Authorization` header that is read, in characters; our own tokens have some 250. */
  credentialCharactersMax: 4096,
  /** Verified credentials that are remembered, and for how long. */
  credentialsRememberedCountMax: 4096,
  credentialsRememberedMilliseconds: 300_000,
  /** Failed logins in a row after which an account's name is locked, and the time after which one more attempt is allowed. */
  failedLoginsByNameCountMax: 20,
  failedLoginByNameMilliseconds: 30_000,
  /** The same for a client's address, which many people may share. Registrations count, too. */
  failedLoginsByAddressCountMax: 60,
  failedLoginByAddressMilliseconds: 10_000,
  /** Names, and addresses, whose failed logins are remembered. */
  failedLoginsRememberedCountMax: 16_384,
  /** Logins that wait until earlier ones of their name or address have been checked. */
  loginsWaitingCountMax: 1024,
  accountsCountMax: 10_000,
  emailCharactersMax: 254,
  /** Valid logins of one account; one more ends the oldest. */
  loginsPerAccountCountMax: 64,
  tokensPerAccountCountMax: 256,
  tokenLabelCharactersMax: 128,
  /** How long earlier signing keys may stay valid, and how many there may be. */
  signingKeyOverlapSecondsMax: 90 * 24 * 3600,
  signingKeysEarlierCountMax: 4,
  /** Life of an access token, and of a refresh token that nobody uses. */
  accessTokenSeconds: 900,
  refreshTokenSeconds: 30 * 24 * 3600,
  /** Time after its password was given in which a login creates tokens that outlive it. */
  freshLoginSeconds: 3600,
  /**
   * Time between checks of the credentials of calls in flight, and checks in a row that may stay without a result before a call is
   * ended. Together less than a minute.
   */
  credentialsRecheckMilliseconds: 10_000,
  credentialsRechecksMissedCountMax: 4,
  /** Longest life of a lasting token, unless it never expires: a hundred years. */
  lastingTokenSecondsMax: 100 * 365 * 24 * 3600,
  /** Attempts at a change of accounts that conflicts with other changes. */
  accountChangeAttemptsCountMax: 8,
  /** Pause after the watch on accounts has failed, before it is started again. */
  accountWatchRetryMilliseconds: 1000,
} as const;
