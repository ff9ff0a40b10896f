// Authenticates the OIDC tokens of CI jobs. Such a caller has no account and no record: it has the grants that its
// issuer's rules give it, until its token expires or the issuer's settings change.

import { hash } from 'node:crypto';
import { decodeJwt, errors, type JWTPayload, jwtVerify } from 'jose';
import { type Clock, dateAt } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import type { Logger } from '../../../base/logger.js';
import type { Grant } from '../grants.js';
import type { Principal } from '../principal.js';
import { IssuerKeys } from './issuer-keys.js';
import { grantsOfClaims, type IssuerSettings } from './issuer-settings.js';

export interface IssuersDeps {
  readonly settings: readonly IssuerSettings[];
  readonly clock: Pick<Clock, 'now' | 'after'>;
  readonly logger: Logger;
}

interface Issuer extends IssuerSettings {
  readonly stamp: string;
  readonly keys: IssuerKeys;
}

/** Only asymmetric ones: with HMAC, the public key would be the secret. */
const algorithms = ['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512', 'ES256', 'ES384', 'ES512', 'EdDSA'];
/** For `nbf`, if the issuer's clock is ahead. Expiry is checked exactly. */
const clockToleranceSeconds = 60;

/** `name` starts with `oidc:`, which no account's name does. `expiresAt` is in Unix milliseconds. */
export function oidcPrincipal(
  name: string,
  issuerStamp: string,
  grants: readonly Grant[],
  expiresAt: number,
): Principal {
  return { name, roles: [], operations: new Set(), session: undefined, grants, issuerStamp, expiresAt };
}

export class Issuers {
  readonly #all: readonly Issuer[];

  constructor(private readonly deps: IssuersDeps) {
    this.#all = deps.settings.map((settings) => ({
      ...settings,
      stamp: hash('sha256', JSON.stringify(settings), 'base64url').slice(0, 22),
      keys: new IssuerKeys({ ...deps, url: settings.url }),
    }));
  }

  /** Undefined if the issuer has been removed or changed since the stamp was taken. */
  withStamp(stamp: string): IssuerSettings | undefined {
    return this.#all.find((issuer) => issuer.stamp === stamp);
  }

  /** The URLs of the issuers whose keys could not be fetched the last time. */
  findUnreachable(): string[] {
    return this.#all.filter(({ keys }) => keys.checkUnreachable()).map(({ url }) => url);
  }

  /** Stops refreshing the keys. */
  close(): void {
    for (const { keys } of this.#all) keys.close();
  }

  /** Takes a JSON Web Token. Throws `unauthenticated` with the cause, or `unavailable` if the keys cannot be had. */
  async authenticate(token: string): Promise<Principal> {
    const { iss } = decodeJwt(token);
    const issuer = this.#all.find(({ url }) => url === iss);
    if (issuer === undefined) throw refusal(`its issuer ${JSON.stringify(iss)} is not one of this server's --oidc`);
    const claims = await this.#verify(issuer, token);
    const grants = grantsOfClaims(issuer.rules, claims);
    if (grants.length === 0) {
      const used = [...new Set(issuer.rules.flatMap((rule) => Object.keys(rule.claims)))];
      throw refusal(`no rule matches its claims ${JSON.stringify(claims, ['sub', ...used])}`);
    }
    return oidcPrincipal(`oidc:${claims.sub}`, issuer.stamp, grants, 1000 * claims.exp!);
  }

  async #verify({ url, audience, keys }: Issuer, token: string): Promise<JWTPayload> {
    const now = this.deps.clock.now();
    try {
      const { payload } = await jwtVerify(token, keys.find, {
        issuer: url,
        audience,
        algorithms,
        requiredClaims: ['exp', 'sub'],
        currentDate: dateAt(now),
        clockTolerance: clockToleranceSeconds,
      });
      if (1000 * payload.exp! <= now) throw refusal('it has expired');
      return payload;
    } catch (error) {
      if (error instanceof errors.JWTExpired) throw refusal('it has expired');
      if (error instanceof errors.JWTClaimValidationFailed && error.claim === 'aud') {
        throw refusal(`its audience is not ${JSON.stringify(audience)}`);
      }
      throw error instanceof CairnError ? error : refusal((error as Error).message);
    }
  }
}

function refusal(reason: string): CairnError {
  return new CairnError('unauthenticated', `the OIDC token is refused: ${reason}`);
}
