// Finds out who a caller is. Credentials that were found good are remembered for a while, under a keyed hash, since checking a
// password takes a good part of a second, and a token a read of the metadata. They are forgotten at once when anything about
// the account changes. While changes cannot be followed, nothing is remembered.

import { createHash, createHmac } from 'node:crypto';
import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { Random } from '../../base/random.js';
import type { Account, AccountBook, LastingToken } from './account-store.js';
import { type Caller, parseAuthorization } from './credentials.js';
import type { LoginBook } from './login-store.js';
import type { CheckPassword } from './password-check.js';
import { operationsOf, type Principal, type Session } from './principal.js';
import type { SignedTokens } from './signed-tokens.js';

export interface AuthenticatorDeps {
  readonly book: AccountBook;
  readonly logins: LoginBook;
  readonly signed: SignedTokens;
  readonly checkPassword: CheckPassword;
  readonly clock: Pick<Clock, 'now'>;
  readonly random: Random;
  /** Called synchronously whenever cache entries are invalidated, so that workers drop their copies. */
  readonly onInvalidate?: (() => void) | undefined;
}

/** A principal, and until when it may be remembered, in milliseconds of Unix time. */
interface Known {
  readonly principal: Principal;
  readonly until: number;
}

export class Authenticator {
  readonly #deps: AuthenticatorDeps;
  readonly #secret: Uint8Array;
  /** By the hash of the credentials; the longest known first. */
  readonly #known = new Map<string, Known>();
  readonly #underWay = new Map<string, Promise<Principal>>();
  #isFollowing = false;
  /** How many changes there were so far: a principal that was read before a change is not remembered after it. */
  #changes = 0;

  constructor(deps: AuthenticatorDeps) {
    this.#deps = deps;
    this.#secret = deps.random.bytes(32);
  }

  /** Answers at once where it can. `unauthenticated` for credentials that are missing or not good. */
  authenticate(caller: Caller): Principal | Promise<Principal> {
    const presented = presentedBy(caller);
    if (presented === undefined) throw new CairnError('unauthenticated', 'this server asks for credentials');
    const key = createHmac('sha256', this.#secret).update(presented).digest('base64');
    const known = this.#known.get(key);
    if (known !== undefined && known.until > this.#deps.clock.now()) return known.principal;
    const underWay = this.#underWay.get(key) ?? this.#find(key, caller);
    this.#underWay.set(key, underWay);
    return underWay;
  }

  /** Forgets what is known of this account, since it may have lost a right. */
  forget(name: string): void {
    this.#changes++;
    this.#deps.onInvalidate?.();
    for (const [key, { principal }] of this.#known) if (principal.name === name) this.#known.delete(key);
    // Later callers must not share an answer that was read before the change.
    this.#underWay.clear();
  }

  /** Says whether `forget` is called for every change, also for those that other servers make. */
  setFollowing(isFollowing: boolean): void {
    this.#isFollowing = isFollowing;
    this.forgetAll();
  }

  /** Forgets what is known of all accounts, since each may have lost a right. */
  forgetAll(): void {
    this.#changes++;
    this.#deps.onInvalidate?.();
    this.#known.clear();
    this.#underWay.clear();
  }

  async #find(key: string, caller: Caller): Promise<Principal> {
    const changesBefore = this.#changes;
    try {
      const known = await this.#lookUp(caller);
      if (!this.#isFollowing || this.#changes !== changesBefore) return known.principal;
      const principal = { ...known.principal, cachedUntil: known.until };
      this.#remember(key, { ...known, principal });
      return principal;
    } finally {
      if (this.#changes === changesBefore) this.#underWay.delete(key);
    }
  }

  #remember(key: string, known: Known): void {
    this.#known.delete(key);
    if (this.#known.size >= limits.credentialsRememberedCountMax) {
      const [oldest] = this.#known.keys();
      this.#known.delete(oldest!);
    }
    this.#known.set(key, known);
  }

  async #lookUp({ authorization, address, certificateName }: Caller): Promise<Known> {
    const soon = this.#deps.clock.now() + limits.credentialsRememberedMilliseconds;
    if (authorization === undefined) {
      const account = await this.#deps.book.get(certificateName ?? '');
      if (account === undefined) {
        throw new CairnError('unauthenticated', 'the client certificate names no account of this server');
      }
      return { principal: principalOf(account, undefined), until: soon };
    }
    const credentials = parseAuthorization(authorization);
    if (credentials.scheme === 'bearer') return this.#lookUpToken(credentials.token, soon);
    const account = await this.#deps.checkPassword(credentials.name, credentials.password, address);
    return { principal: { ...principalOf(account, undefined), accountStamp: passwordStamp(account) }, until: soon };
  }

  async #lookUpToken(text: string, soon: number): Promise<Known> {
    const { kind, name, id, expiresAt } = await this.#deps.signed.verify(text, ['access', 'token']);
    const { principal, until } = await this.#lookUpSession(name, { kind: kind === 'access' ? 'login' : 'token', id });
    const ends = Math.min(until, (expiresAt ?? Number.POSITIVE_INFINITY) * 1000);
    if (ends <= this.#deps.clock.now()) throw ended();
    return { principal, until: Math.min(soon, ends) };
  }

  async #lookUpSession(name: string, session: Session): Promise<Known> {
    const { book, logins, clock } = this.#deps;
    const [account, login, token] = await Promise.all([
      book.get(name),
      session.kind === 'login' ? logins.get(name, session.id) : undefined,
      session.kind === 'token' ? book.token(name, session.id) : undefined,
    ]);
    const record = login ?? token;
    const until = record?.expiresAt ?? Number.POSITIVE_INFINITY;
    if (account === undefined || record === undefined || until <= clock.now()) throw ended();
    return { principal: principalOf(account, session, token), until };
  }

  /**
   * A principal that was admitted earlier, with the rights it has now. `unauthenticated` when its account, password, login or token is
   * gone. The expiry of an access token does not count: its login goes on.
   */
  async reauthenticate({ name, session, accountStamp }: Principal): Promise<Principal> {
    if (session !== undefined) return (await this.#lookUpSession(name, session)).principal;
    const account = await this.#deps.book.get(name);
    const stamps = account === undefined ? [] : [creationStamp(account), passwordStamp(account)];
    if (account !== undefined && stamps.some((stamp) => stamp === accountStamp)) return principalOf(account, undefined);
    throw new CairnError('unauthenticated', 'the account was removed, or has another password');
  }
}

function ended(): CairnError {
  return new CairnError('unauthenticated', 'the token was revoked or has expired');
}

function creationStamp({ createdAt }: Account): string {
  return `${createdAt}`;
}

function passwordStamp({ passwordHash = '' }: Account): string {
  return createHash('sha256').update(passwordHash).digest('base64');
}

/** The text that is hashed. Its first letter keeps the kinds of credentials apart. */
function presentedBy({ authorization, certificateName }: Caller): string | undefined {
  if (authorization !== undefined) return `a${authorization}`;
  return certificateName === undefined ? undefined : `c${certificateName}`;
}

function principalOf(account: Account, session: Session | undefined, token?: LastingToken): Principal {
  const { name, roles } = account;
  const all = operationsOf(roles);
  const granted = all.filter((operation) => token === undefined || token.operations.includes(operation));
  // Records of 0.2.0 lack `isLimited`. A token that may manage accounts could give itself any right, so it is never limited.
  const isLimited = (token?.isLimited ?? granted.length < all.length) && !granted.includes('admin');
  return { name, roles, operations: new Set(granted), session, isLimited, accountStamp: creationStamp(account) };
}
