// The public keys of one OIDC issuer, found through its discovery document. Known keys never wait for the network: they
// are refreshed on a timer, and stay in use for a day while the issuer is away. Only a token with an unknown key
// waits for a fetch, which all such tokens share, and which happens at most every few seconds.

import { createLocalJWKSet, errors, type JSONWebKeySet, type JWTVerifyGetKey } from 'jose';
import type { Clock } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { Logger } from '../../../base/logger.js';
import { isTrustedUrl } from './issuer-settings.js';

export interface IssuerKeysDeps {
  readonly url: string;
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

  /** Throws `unavailable` if the key is unknown and the issuer is away, and otherwise jose's errors. */
  readonly find: JWTVerifyGetKey = async (header, token) => {
    const { clock, url } = this.deps;
    const known = async () => {
      if (clock.now() - this.#fetchedAt > limits.issuerKeysMillisecondsMax) throw new errors.JWKSNoMatchingKey();
      return this.#keys!(header, token);
    };
    if (clock.now() - this.#fetchedAt > limits.issuerKeysRefreshMilliseconds) void this.#refresh();
    try {
      return await known();
    } catch (error) {
      if (!(error instanceof errors.JWKSNoMatchingKey)) throw error;
    }
    await this.#refresh();
    if (this.#fetchedAt >= this.#triedAt) return known();
    throw new CairnError('unavailable', `the keys of ${url} cannot be fetched; the server's log has the cause`);
  };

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
    if (this.deps.clock.now() - this.#triedAt >= limits.issuerFetchPauseMilliseconds) this.#fetch();
    return this.#fetching;
  }

  #fetch(): void {
    const { clock, logger, url } = this.deps;
    this.#cancelTimer();
    this.#fetching ??= fetchKeys(url)
      .then((keys) => {
        this.#keys = createLocalJWKSet(keys);
        this.#fetchedAt = clock.now();
        this.#triedAt = this.#fetchedAt;
      })
      .catch((err: unknown) => {
        this.#triedAt = clock.now();
        logger.warn({ err, issuer: url }, 'fetching the keys of an OIDC issuer failed');
      })
      .finally(() => {
        this.#fetching = undefined;
        if (!this.#isClosed) this.#cancelTimer = clock.after(limits.issuerKeysRefreshMilliseconds, () => this.#fetch());
      });
  }
}

async function fetchKeys(url: string): Promise<JSONWebKeySet> {
  const signal = AbortSignal.timeout(limits.issuerFetchMillisecondsMax);
  const discovery = `${url.replace(/\/$/, '')}/.well-known/openid-configuration`;
  const { issuer, jwks_uri: keysUrl } = (await fetchJson(discovery, signal)) as Record<string, unknown>;
  if (issuer !== url) throw new Error(`${discovery} names the issuer ${JSON.stringify(issuer)}`);
  if (typeof keysUrl !== 'string' || !isTrustedUrl(keysUrl)) throw new Error(`${discovery} has no https jwks_uri`);
  return (await fetchJson(keysUrl, signal)) as JSONWebKeySet;
}

async function fetchJson(url: string, signal: AbortSignal): Promise<unknown> {
  const response = await fetch(url, { signal, redirect: 'error', headers: { accept: 'application/json' } });
  const pieces: Uint8Array[] = [];
  let bytes = 0;
  for await (const piece of response.body ?? []) {
    bytes += piece.length;
    if (bytes > limits.issuerResponseBytesMax) throw new Error(`the response of ${url} is too long`);
    pieces.push(piece);
  }
  if (!response.ok) throw new Error(`${url} responded with ${response.status}`);
  return JSON.parse(Buffer.concat(pieces).toString());
}
