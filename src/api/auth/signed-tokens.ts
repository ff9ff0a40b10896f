// Signs and verifies JSON Web Tokens (RFC 7519) with HMAC-SHA256 and the store's signing key. A token names its
// account, its kind, and its login or token record. It is valid only while that record exists, which the authenticator
// checks. Node tokens, links and exchanged tokens have no record.

import { createHmac } from 'node:crypto';
import { decodeJwt, errors, jwtVerify, SignJWT } from 'jose';
import { type Clock, dateAt } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { accessLimits } from '../../base/limits/access.js';
import { tokenId } from '../audit/token-id.js';
import type { Principal } from './principal.js';
import type { SigningKeys } from './signing-keys.js';

/**
 * `access` and `refresh` belong to a login, `token` is a long-lived token, and `node` identifies a node. `scoped` is a
 * `token` with only grants. `exchanged` was created with an OIDC token.
 * `upload` is a `link` that uploads a file.
 */
export type TokenKind = 'access' | 'refresh' | 'token' | 'scoped' | 'node' | 'link' | 'upload' | 'exchanged';

export interface TokenClaims {
  readonly kind: TokenKind;
  /** The account's or the node's name. */
  readonly name: string;
  /** The id of the login or token record; empty for a node. */
  readonly id: string;
  /** A refresh token's sequence number within its login, starting at 0. Always 0 for other kinds. */
  readonly turn: number;
  /** Seconds since the Unix epoch; undefined if the token never expires. */
  readonly expiresAt: number | undefined;
  /** JSON that a token without a record carries. Its holder can read it. */
  readonly data?: unknown;
  /** Of an exchanged token. Its `data` is the list of grants. */
  readonly origin?: Pick<Principal, 'job' | 'run'>;
}

const issuer = 'cairn';
const algorithm = 'HS256';
const header = { alg: algorithm, typ: 'JWT' };

/** The keys, or a function that fetches them on each use. */
export type KeySource = SigningKeys | (() => Promise<SigningKeys>);

/** Whose JSON Web Token the text claims to be: some Cairn server's or another issuer's. Undefined if it is none. */
export function tokenFormOf(text: string): 'own' | 'foreign' | undefined {
  try {
    const { iss } = decodeJwt(text);
    return iss === undefined ? undefined : iss === issuer ? 'own' : 'foreign';
  } catch {
    return undefined;
  }
}

/** See `Writer.credential`. `id` is that of the claims. */
export function credentialOf(kind: TokenKind, id: string, text: string): string {
  if (kind === 'access' || kind === 'refresh') return `login:${id}`;
  return kind === 'token' || kind === 'scoped'
    ? `token:${id}`
    : `${kind === 'upload' ? 'link' : kind}:${tokenId(text)}`;
}

export class SignedTokens {
  #keys: KeySource;
  readonly #clock: Pick<Clock, 'now'>;

  constructor({ keys, clock }: { readonly keys: KeySource; readonly clock: Pick<Clock, 'now'> }) {
    this.#keys = keys;
    this.#clock = clock;
  }

  use(keys: KeySource): void {
    this.#keys = keys;
  }

  /** The same claims and `issuedAt`, in Unix seconds, give the same token. */
  async sign({ kind, name, id, turn, expiresAt, data, origin }: TokenClaims, issuedAt?: number): Promise<string> {
    const { current } = await this.#presentKeys();
    const jwt = new SignJWT({ kind, sid: id, data, origin, ...(kind === 'refresh' && { turn }) })
      .setProtectedHeader(header)
      .setIssuer(issuer)
      .setSubject(name)
      .setIssuedAt(issuedAt ?? Math.floor(this.#clock.now() / 1000));
    return (expiresAt === undefined ? jwt : jwt.setExpirationTime(expiresAt)).sign(current);
  }

  /** Throws `unauthenticated` for a bad signature, a wrong kind, or an expired token or key. */
  async verify(text: string, kinds: readonly TokenKind[]): Promise<TokenClaims> {
    if (text.length > accessLimits.credentialCharactersMax) throw invalidToken();
    const { current, earlier } = await this.#presentKeys();
    const claims = await this.#verifyBy(current, text, kinds);
    if (claims !== undefined) return claims;
    for (const { key, until } of earlier) {
      if (until <= this.#clock.now()) continue;
      const claims = await this.#verifyBy(key, text, kinds);
      if (claims === undefined) continue;
      return { ...claims, expiresAt: Math.min(claims.expiresAt ?? Number.POSITIVE_INFINITY, until / 1000) };
    }
    throw invalidToken();
  }

  /**
   * The tokens that have this encoded text as their claims, one for each signing key. None if it cannot be Cairn's claims. The
   * caller learns valid signatures, and must compare them only with proofs of them.
   */
  async withClaims(claims: string): Promise<string[]> {
    const signed = `${Buffer.from(JSON.stringify(header)).toString('base64url')}.${claims}`;
    if (claims.length > accessLimits.credentialCharactersMax || tokenFormOf(`${signed}.`) !== 'own') return [];
    const { current, earlier } = await this.#presentKeys();
    const keys = [current, ...earlier.map(({ key }) => key)];
    return keys.map((key) => `${signed}.${createHmac('sha256', key).update(signed).digest('base64url')}`);
  }

  async #presentKeys(): Promise<SigningKeys> {
    return typeof this.#keys === 'function' ? this.#keys() : this.#keys;
  }

  /** Returns undefined if the token was not signed with this key. */
  async #verifyBy(key: Uint8Array, text: string, kinds: readonly TokenKind[]): Promise<TokenClaims | undefined> {
    try {
      const options = { issuer, algorithms: [algorithm], currentDate: dateAt(this.#clock.now()) };
      const { sub, kind, sid, turn = 0, exp, data, origin } = (await jwtVerify(text, key, options)).payload;
      const known = kinds.find((each) => each === kind);
      if (known === undefined || typeof sub !== 'string' || typeof sid !== 'string') throw invalidToken();
      if (typeof turn !== 'number') throw invalidToken();
      return {
        kind: known,
        name: sub,
        id: sid,
        turn,
        expiresAt: exp,
        ...(data !== undefined && { data }),
        ...(origin ? { origin } : {}),
      };
    } catch (error) {
      if (error instanceof errors.JWSSignatureVerificationFailed) return undefined;
      if (error instanceof errors.JWTExpired) {
        // The signature has been verified.
        const { sub = '', kind, sid } = error.payload;
        const subject = {
          kind: 'account',
          id: sub,
          credential: credentialOf(kind as TokenKind, `${sid}`, text),
        } as const;
        throw new CairnError('unauthenticated', 'the token has expired', { subject });
      }
      if (error instanceof errors.JOSEError) throw invalidToken();
      throw error;
    }
  }
}

/** Only this text shows another node that its token has a wrong signature, and has not expired. */
export const invalidTokenMessage = 'the token is invalid';

function invalidToken(): CairnError {
  return new CairnError('unauthenticated', invalidTokenMessage);
}
