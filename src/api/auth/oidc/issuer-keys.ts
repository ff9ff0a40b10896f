// The public keys of one OIDC issuer, which are configured or fetched. Known keys never wait for the network: they
// are refreshed on a timer, and stay in use for a day while the issuer is away. Only a token with an unknown key
// waits for a fetch, which all such tokens share, and which happens at most every few seconds.

import {
  createLocalJWKSet,
  decodeProtectedHeader,
  errors,
  type JSONWebKeySet,
  type JWTPayload,
  type JWTVerifyGetKey,
  type JWTVerifyOptions,
  jwtVerify,
} from 'jose';
import type { Clock } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import type { Logger } from '../../../base/monitoring/logger.js';
import type { Network } from '../../../base/node/network.js';
import { fetchKeys } from './fetch-keys.js';
import type { IssuerSettings } from './issuer-settings.js';

/** The age at which an issuer's keys are fetched again, in the background. */
export const issuerKeysRefreshMilliseconds = 10 * 60_000;
/** How long an issuer's keys are used while it is away. */
const issuerKeysMillisecondsMax = 24 * 3600_000;
/** The time between two fetches from one issuer, which tokens with unknown keys cause. */
export const issuerFetchPauseMilliseconds = 5000;

export interface IssuerKeysDeps extends Pick<IssuerSettings, 'url' | 'jwks'> {
  readonly network: Network;
  readonly clock: Pick<Clock, 'now' | 'after'>;
  readonly logger: Logger;
}

export class IssuerKeys {
  #keys: JWTVerifyGetKey | undefined;
  /** In Unix milliseconds. */
  #fetchedAt = Number.NEGATIVE_INFINITY;
  #triedAt = Number.NEGATIVE_INFINITY;
  #fetching: Promise<void> | undefined;
  #cancelTimer = () => {};
  #isClosed = false;

  constructor(private readonly deps: IssuerKeysDeps) {}

  /** Throws `unavailable` if the key is unknown and the issuer cannot be asked now, and otherwise jose's errors. */
  async verify(token: string, options: JWTVerifyOptions): Promise<JWTPayload> {
    const { clock, url, jwks } = this.deps;
    if (typeof jwks === 'object') {
      this.#keys ??= keySetOf(jwks);
      return verifyWith(this.#keys, token, options);
    }
    const age = clock.now() - this.#fetchedAt;
    const tried = this.#keys;
    if (age > issuerKeysRefreshMilliseconds) void this.#refresh();
    try {
      if (age <= issuerKeysMillisecondsMax) return await verifyWith(tried!, token, options);
    } catch (error) {
      if (!mayHaveNewKey(token, error)) throw error;
    }
    await this.#refresh();
    if (this.#keys !== tried) return verifyWith(this.#keys!, token, options);
    throw new CairnError(
      'unavailable',
      this.#fetchedAt < this.#triedAt
        ? `the keys of ${url} cannot be fetched; the server's log has the cause`
        : `the token's key is not among those just fetched from ${url}: retry in a few seconds`,
    );
  }

  /** Whether the last fetch failed. If so, starts another, so that the result recovers without a caller. */
  checkUnreachable(): boolean {
    const hasFailed = this.#fetchedAt < this.#triedAt;
    if (hasFailed) void this.#refresh();
    return hasFailed;
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelTimer();
  }

  /** Never rejects. */
  #refresh(): Promise<void> | undefined {
    if (this.deps.clock.now() - this.#triedAt >= issuerFetchPauseMilliseconds) this.#fetch();
    return this.#fetching;
  }

  #fetch(): void {
    const { clock, logger, url, jwks, network } = this.deps;
    this.#cancelTimer();
    this.#fetching ??= fetchKeys(url, typeof jwks === 'string' ? jwks : undefined, network)
      .then((keys) => {
        this.#keys = keySetOf(keys);
        this.#fetchedAt = clock.now();
        this.#triedAt = this.#fetchedAt;
      })
      .catch((err: unknown) => {
        this.#triedAt = clock.now();
        logger.warn({ err, issuer: url }, 'fetching the keys of an OIDC issuer failed');
      })
      .finally(() => {
        this.#fetching = undefined;
        if (!this.#isClosed) this.#cancelTimer = clock.after(issuerKeysRefreshMilliseconds, () => this.#fetch());
      });
  }
}

/** `EdDSA` and `Ed25519` name the same algorithm for a key of that curve, and a token may have the other name. */
function keySetOf({ keys }: JSONWebKeySet): JWTVerifyGetKey {
  return createLocalJWKSet({
    keys: keys.map(({ alg, ...key }) => (alg === undefined || key.crv === 'Ed25519' ? key : { ...key, alg })),
  });
}

/** Tries each key that fits a token without a `kid`. */
async function verifyWith(keys: JWTVerifyGetKey, token: string, options: JWTVerifyOptions): Promise<JWTPayload> {
  try {
    return (await jwtVerify(token, keys, options)).payload;
  } catch (error) {
    if (!(error instanceof errors.JWKSMultipleMatchingKeys)) throw error;
    for await (const key of error) {
      try {
        return (await jwtVerify(token, key, options)).payload;
      } catch (failure) {
        if (!(failure instanceof errors.JWSSignatureVerificationFailed)) throw failure;
      }
    }
    throw new errors.JWSSignatureVerificationFailed();
  }
}

function mayHaveNewKey(token: string, error: unknown): boolean {
  if (error instanceof errors.JWKSNoMatchingKey) return true;
  return error instanceof errors.JWSSignatureVerificationFailed && decodeProtectedHeader(token).kid === undefined;
}
