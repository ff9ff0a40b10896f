// Authenticates the OIDC tokens of CI jobs. Such a caller has no account and no record: it has the grants that its
// issuer's rules give it, until its token expires. A token or a link that it creates carries its claims, so that any
// server can apply changed rules to it.

import { hash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { decodeJwt, errors, type JWTPayload } from 'jose';
import { type Clock, dateAt } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import type { Logger } from '../../../base/monitoring/logger.js';
import { findProxy } from '../../../base/node/network.js';
import { tokenId } from '../../audit/token-id.js';
import { commonGrants, ownRights } from '../grants.js';
import { anonymousPrincipal, type Principal, subjectOf } from '../principal.js';
import { IssuerKeys } from './issuer-keys.js';
import { grantsOfClaims, type IssuerSettings } from './issuer-settings.js';
import { carriedClaims, namedClaims, runOf } from './token-claims.js';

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
const algorithms = [
  'RS256',
  'RS384',
  'RS512',
  'PS256',
  'PS384',
  'PS512',
  'ES256',
  'ES384',
  'ES512',
  'EdDSA',
  'Ed25519',
];
/** For `nbf`, if the issuer's clock is ahead. Expiry is checked exactly. */
const clockToleranceSeconds = 60;

/** No account's name starts with this. */
const namePrefix = 'oidc:';

export class Issuers {
  #all: readonly Issuer[] = [];

  constructor(private readonly deps: IssuersDeps) {
    this.replace(deps.settings);
  }

  /** An issuer keeps its fetched keys unless their source has changed. */
  replace(all: readonly IssuerSettings[]): void {
    const before = this.#all;
    const network = { proxyFor: (origin: URL) => findProxy(origin, process.env) };
    this.#all = all.map((settings) => ({
      ...settings,
      stamp: hash('sha256', JSON.stringify(settings), 'base64url').slice(0, 22),
      keys:
        before.find(({ url, jwks }) => url === settings.url && isDeepStrictEqual(jwks, settings.jwks))?.keys ??
        new IssuerKeys({ ...this.deps, ...settings, network }),
    }));
    for (const { keys } of before) if (!this.#all.some((issuer) => issuer.keys === keys)) keys.close();
  }

  /** Returns an earlier principal with those of its grants that the rules still give. Throws `unauthenticated`. */
  confirm(principal: Principal, { forgivesExpiry = false } = {}): Principal {
    const current = this.withStamp(principal.issuerStamp!) ? principal : this.#underCurrentRules(principal);
    if (current !== undefined && (forgivesExpiry || current.expiresAt! > this.deps.clock.now())) return current;
    const message = current ? 'the token has expired' : "the server's OIDC rules no longer allow the token";
    throw new CairnError('unauthenticated', message, { subject: subjectOf(principal) });
  }

  #underCurrentRules(principal: Principal): Principal | undefined {
    const { name, job, expiresAt } = principal;
    const issuer = this.#all.find(({ url, audience }) => url === job?.issuer && audience === job.audience);
    if (job === undefined || issuer === undefined) return undefined;
    const grants = grantsOfClaims(issuer.rules, { ...job.claims, sub: name.slice(namePrefix.length) });
    if (grants.length === 0) return undefined;
    return {
      ...principal,
      issuerStamp: issuer.stamp,
      grants: commonGrants(ownRights(principal), { operations: new Set(), grants }),
      expiresAt: Math.min(expiresAt!, (job.exchangedAt ?? expiresAt!) + 1000 * issuer.tokenSeconds),
    };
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
    const { url, audience, rules, stamp } = issuer;
    const payload = await this.#verify(issuer, token);
    const claims = namedClaims(rules, payload);
    const grants = grantsOfClaims(rules, claims);
    if (grants.length === 0) throw refusal(`no rule matches its claims ${JSON.stringify(claims)}`);
    // The rules may have changed while the keys were fetched.
    return this.confirm({
      ...anonymousPrincipal,
      name: namePrefix + payload.sub,
      credential: `oidc:${tokenId(token)}`,
      run: runOf(payload),
      grants,
      issuerStamp: stamp,
      job: { issuer: url, audience, claims: carriedClaims(rules, payload) },
      expiresAt: 1000 * payload.exp!,
    });
  }

  async #verify({ url, audience, keys }: Issuer, token: string): Promise<JWTPayload> {
    const now = this.deps.clock.now();
    try {
      const payload = await keys.verify(token, {
        issuer: url,
        audience,
        algorithms,
        requiredClaims: ['exp', 'sub'],
        currentDate: dateAt(now),
        clockTolerance: clockToleranceSeconds,
      });
      if (1000 * payload.exp! <= now) throw refusal('it has expired');
      if (typeof payload.sub === 'object') throw refusal('its "sub" claim is not a string');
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
