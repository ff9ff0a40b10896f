// Resolves a caller's credentials to a principal. Checking a password takes a large fraction of a second, and checking
// a token takes a metadata read, so valid credentials are cached for a while under a keyed hash. Any change to an
// account invalidates its entries. Nothing is cached while the watch on the accounts is down. For a grace period, the
// entries from before such an outage still admit the reads that need no metadata.

import { createHash, createHmac } from 'node:crypto';
import { decodeJwt } from 'jose';
import { resultWithin } from '../../base/async/result-within.js';
import { SingleFlight } from '../../base/async/single-flight.js';
import type { Clock } from '../../base/clock.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { accessLimits } from '../../base/limits/access.js';
import { boundedMap } from '../../base/memory/bounded-map.js';
import { affectsKeys, covers, matchedNamespace, type NamespaceSettings } from '../../base/names/namespace.js';
import type { Random } from '../../base/random.js';
import type { RecordAudit } from '../audit/audit-entry.js';
import type { Credential } from './account-records.js';
import type { Account, AccountStore, LongLivedToken } from './account-store.js';
import { type Caller, parseAuthorization } from './credentials.js';
import { allows, allowsAnywhere, commonGrants, type Grant, ownRights } from './grants.js';
import type { LoginStore } from './login-store.js';
import type { Issuers } from './oidc/issuers.js';
import { loginDetails } from './oidc/token-claims.js';
import type { CheckPassword } from './password-check.js';
import {
  anonymousPrincipal,
  isAnonymous,
  noCredentials,
  operationsOf,
  type Permission,
  type Principal,
  type Session,
  subjectOf,
} from './principal.js';
import { credentialOf, type SignedTokens, tokenFormOf } from './signed-tokens.js';

/** TTL of the cache of verified credentials. */
const credentialCacheMilliseconds = 300_000;

export interface AuthenticatorDeps {
  readonly accountStore: AccountStore;
  readonly logins: LoginStore;
  readonly signed: SignedTokens;
  readonly checkPassword: CheckPassword;
  readonly issuers: Pick<Issuers, 'authenticate' | 'confirm'>;
  /** The settings of all namespaces. Call `forgetAll` when they change. */
  namespaces(): readonly NamespaceSettings[];
  /** Whether a public namespace also lets anyone read every blob by its digest. */
  readonly publicBlobs?: boolean | undefined;
  readonly audit?: RecordAudit | undefined;
  /** The grace period. Undefined unless the accounts are in an external database. */
  readonly outageGraceMilliseconds?: number | undefined;
  readonly clock: Clock;
  readonly random: Random;
  /** Called synchronously whenever cache entries are invalidated, so that workers drop their copies. */
  readonly onInvalidate?: (() => void) | undefined;
}

/** A cache entry. `until` is its expiry, in milliseconds since the Unix epoch. */
interface CacheEntry {
  readonly principal: Principal;
  readonly until: number;
}

export class Authenticator {
  readonly #secret: Uint8Array;
  /** By credential hash. */
  readonly #known = boundedMap<string, CacheEntry>(accessLimits.credentialCacheCountMax);
  readonly #inFlight = new SingleFlight<Principal>();
  #isFollowing = false;
  /** Set when the watch is lost. `since` is a monotonic time, and `verified` has the cache's principals by credential hash. */
  #outage: { readonly since: number; readonly verified: Map<string, Principal> } | undefined;
  /** Counts invalidations, so that a lookup that overlaps one is not cached. */
  #changes = 0;
  #version = 0;

  constructor(private readonly deps: AuthenticatorDeps) {
    this.#secret = deps.random.bytes(32);
  }

  /** Synchronous on a cache hit. Throws `unauthenticated` for missing or invalid credentials. */
  authenticate(caller: Caller, permission?: Permission): Principal | Promise<Principal> {
    const presented = presentedBy(caller);
    if (presented === undefined) return this.#publicReader();
    const key = createHmac('sha256', this.#secret).update(presented).digest('base64');
    const known = this.#known.peek(key);
    if (known !== undefined && known.until > this.deps.clock.now()) return known.principal;
    const verified = this.#outage?.verified.get(key);
    if (verified !== undefined && this.#isInGrace(verified, permission)) return verified;
    const found = this.#inFlight.run(key, () => this.#find(key, caller));
    return this.#outage !== undefined && this.deps.outageGraceMilliseconds !== undefined
      ? this.#promptly(found)
      : found;
  }

  /** Changes whenever a caller may have lost a right. */
  get generation(): number {
    return this.#changes;
  }

  /** Like `generation`, but the loss of a watch does not change it. Its return does. */
  get version(): number {
    return this.#version;
  }

  /** Whether the watch on the accounts is down, and the grace period is over. */
  get isCutOff(): boolean {
    return this.#isDownFor(this.deps.outageGraceMilliseconds ?? 0);
  }

  /** Whether the watch on the accounts is down, and has not come back with its first retry. */
  get lacksAccounts(): boolean {
    return this.#isDownFor(2 * accessLimits.accountWatchRetryMilliseconds);
  }

  #isDownFor(milliseconds: number): boolean {
    return this.#outage !== undefined && this.deps.clock.monotonic() >= this.#outage.since + milliseconds;
  }

  #isInGrace({ expiresAt = Number.POSITIVE_INFINITY }: Principal, permission: Permission | undefined): boolean {
    const needsNoMetadata = ['read:blob', 'fetch:blob', 'transfer:blob', 'read:metrics'].includes(permission ?? '');
    return needsNoMetadata && !this.isCutOff && this.deps.clock.now() < expiresAt;
  }

  /** The database may be back already, so the lookup is tried, but the caller does not wait for its retries. */
  async #promptly(lookup: Promise<Principal>): Promise<Principal> {
    const principal = await resultWithin(this.deps.clock, accessLimits.accountWatchRetryMilliseconds, lookup);
    if (principal !== undefined || this.#isFollowing) return lookup;
    throw new CairnError('unavailable', 'the metadata database is unavailable');
  }

  #publicReader(): Principal {
    const cachedUntil = this.deps.clock.now() + credentialCacheMilliseconds;
    const reader = withNamespaces({ ...anonymousPrincipal, cachedUntil }, this.deps);
    if (reader.grants === undefined) throw noCredentials();
    return reader;
  }

  /** Invalidates the account's cache entries. */
  forget(name: string): void {
    this.#version++;
    this.#changes++;
    this.deps.onInvalidate?.();
    for (const [key, { principal }] of [...this.#known.entries()]) if (principal.name === name) this.#known.delete(key);
    for (const [key, principal] of this.#outage?.verified ?? [])
      if (principal.name === name) this.#outage?.verified.delete(key);
    // Later callers must not share a lookup that started before the change.
    this.#inFlight.forgetAll();
  }

  /** Call it when the settings of the issuers have changed. */
  forgetOidc(): void {
    this.#version++;
    this.expireAll();
    for (const [key, { principal }] of [...this.#known.entries()]) if (principal.issuerStamp) this.#known.delete(key);
    for (const [key, { issuerStamp }] of this.#outage?.verified ?? [])
      if (issuerStamp) this.#outage?.verified.delete(key);
  }

  /** Enables caching. Set only while `forget` is called for every change, including those of other servers. */
  setFollowing(isFollowing: boolean): void {
    if (isFollowing) this.#outage = undefined;
    else if (this.#isFollowing) this.#beginOutage();
    this.#isFollowing = isFollowing;
    if (isFollowing) this.forgetAll();
    else this.#emptyCache();
  }

  #beginOutage(): void {
    const { clock } = this.deps;
    const verified = new Map<string, Principal>();
    for (const [key, { principal, until }] of this.#known.entries()) {
      // Workers must not cache the principal, because they would use it for any permission.
      const { cachedUntil: _, ...uncached } = principal;
      // An entry that is in use may have run out before the outage was noticed.
      if (until + credentialCacheMilliseconds > clock.now()) verified.set(key, uncached);
    }
    this.#outage = { since: clock.monotonic(), verified };
  }

  /** Makes every caller be looked up again, but keeps the entries for a grace period that is about to begin. */
  expireAll(): void {
    const entries = [...this.#known.entries()];
    this.#emptyCache();
    const now = this.deps.clock.now();
    for (const [key, { principal, until }] of entries) this.#known.set(key, { principal, until: Math.min(until, now) });
  }

  forgetAll(): void {
    this.#version++;
    this.#emptyCache();
  }

  #emptyCache(): void {
    this.#changes++;
    this.deps.onInvalidate?.();
    this.#known.clear();
    this.#inFlight.forgetAll();
  }

  async #find(key: string, caller: Caller): Promise<Principal> {
    const changesBefore = this.#changes;
    const found = await this.#lookUp(caller);
    const known = { ...found, principal: withNamespaces(found.principal, this.deps) };
    if (this.#changes !== changesBefore) return { ...known.principal, mayBeOutdated: true };
    if (!this.#isFollowing) return known.principal;
    const principal = { ...known.principal, cachedUntil: known.until };
    this.#known.set(key, { ...known, principal });
    return principal;
  }

  async #lookUp(caller: Caller): Promise<CacheEntry> {
    const { authorization, address, certificateName, via } = caller;
    const soon = this.deps.clock.now() + credentialCacheMilliseconds;
    if (authorization === undefined) {
      const account = await this.deps.accountStore.get(certificateName ?? '');
      if (account === undefined) {
        throw new CairnError('unauthenticated', 'the client certificate does not name an account of this server');
      }
      return { principal: { ...principalOf(account, undefined), credential: 'certificate' }, until: soon };
    }
    const credentials = parseAuthorization(authorization);
    if (credentials.scheme === 'bearer') {
      const { token } = credentials;
      return tokenFormOf(token) === 'foreign' ? this.#lookUpOidc(token, caller, soon) : this.#lookUpToken(token, soon);
    }
    const account = await this.deps.checkPassword(credentials.name, credentials.password, address, via);
    const presented = { credential: 'password', accountStamp: passwordStamp(account) };
    return { principal: { ...principalOf(account, undefined), ...presented }, until: soon };
  }

  async #lookUpOidc(token: string, { address, via }: Caller, soon: number): Promise<CacheEntry> {
    const principal = await this.deps.issuers.authenticate(token);
    const { name: account, credential, run, grants } = principal;
    const details = { ...loginDetails(decodeJwt(token)), grants, ...via };
    this.deps.audit?.({ event: 'login', account, credential, run, address, method: 'oidc', outcome: 'ok', details });
    return { principal, until: Math.min(soon, principal.expiresAt!) };
  }

  async #lookUpToken(text: string, soon: number): Promise<CacheEntry> {
    const claims = await this.deps.signed.verify(text, ['access', 'token', 'scoped', 'exchanged']);
    const { kind, name, id, expiresAt } = claims;
    if (kind === 'exchanged') {
      const principal = this.deps.issuers.confirm({
        ...anonymousPrincipal,
        ...claims.origin,
        name,
        credential: credentialOf(kind, id, text),
        grants: claims.data as Grant[],
        issuerStamp: id,
        isLimited: true,
        expiresAt: 1000 * expiresAt!,
      });
      return { principal, until: Math.min(soon, principal.expiresAt!) };
    }
    const { principal, until } = await this.#lookUpSession(name, { kind: kind === 'access' ? 'login' : 'token', id });
    const ends = Math.min(until, (expiresAt ?? Number.POSITIVE_INFINITY) * 1000);
    if (ends <= this.deps.clock.now()) throw ended(principal);
    return {
      principal: { ...principal, ...(Number.isFinite(ends) && { expiresAt: ends }) },
      until: Math.min(soon, ends),
    };
  }

  async #lookUpSession(name: string, session: Session): Promise<CacheEntry> {
    const { accountStore, logins, clock } = this.deps;
    const [account, login, token] = await Promise.all([
      accountStore.get(name),
      session.kind === 'login' ? logins.get(name, session.id) : undefined,
      session.kind === 'token' ? accountStore.token(name, session.id) : undefined,
    ]);
    const record = login ?? token;
    const until = record?.expiresAt ?? Number.POSITIVE_INFINITY;
    const credential = `${session.kind}:${session.id}`;
    if (account === undefined || record === undefined || until <= clock.now()) throw ended({ name, credential });
    const principal = { ...principalOf(account, session, token), credential };
    if (token?.parent === undefined || token.expiresAt === undefined) return { principal, until };
    // Deleting the many short tokens of a revoked parent takes a while.
    const parent = await this.#recordOf(token.parent);
    if (parent === undefined) throw ended(principal);
    return { principal: { parent: { expiresAt: parent.expiresAt, ...token.parent }, ...principal }, until };
  }

  #recordOf({ name, kind, id }: Credential): Promise<{ readonly expiresAt?: number } | undefined> {
    return kind === 'login' ? this.deps.logins.get(name, id) : this.deps.accountStore.token(name, id);
  }

  /**
   * Returns an earlier principal with its current permissions. Throws `unauthenticated` if its account, password, login
   * or token is gone. An expired access token is accepted as long as its login is valid, so `expiresAt` is that of the login.
   * With `forgivesExpiry`, so is any token that has only expired.
   */
  async reauthenticate(principal: Principal, permission?: Permission, forgivesExpiry = false): Promise<Principal> {
    if (isAnonymous(principal)) return this.#publicReader();
    for (const verified of this.#outage?.verified.values() ?? []) {
      if (hasSameCredentials(verified, principal) && this.#isInGrace(verified, permission)) return verified;
    }
    const current = principal.issuerStamp
      ? this.deps.issuers.confirm(principal, { forgivesExpiry })
      : await this.#lookUpAgain(principal).catch((error: unknown) => {
          const hasExpired = principal.session?.kind === 'token' && this.#hasExpired(principal);
          if (forgivesExpiry && hasExpired && errorCode(error) === 'unauthenticated')
            return this.#lookUpExpired(principal);
          throw error;
        });
    return withNamespaces(current, this.deps);
  }

  #hasExpired({ expiresAt = Number.POSITIVE_INFINITY }: { readonly expiresAt?: number | undefined }): boolean {
    return expiresAt <= this.deps.clock.now();
  }

  /** The record of an expired token can be deleted at any time. So this checks its account and its parent, and keeps its limits. */
  async #lookUpExpired(principal: Principal): Promise<Principal> {
    const { name, parent, accountStamp } = principal;
    const account = await this.deps.accountStore.get(name);
    const isOrphan = parent !== undefined && (await this.#recordOf(parent)) === undefined && !this.#hasExpired(parent);
    if (account === undefined || creationStamp(account) !== accountStamp || isOrphan) throw ended(principal);
    const [had, has] = [ownRights(principal), principalOf(account, undefined)];
    const operations = new Set([...has.operations].filter((each) => had.operations.has(each)));
    return { ...principal, roles: has.roles, operations, grants: commonGrants(had, has) };
  }

  async #lookUpAgain({ name, session, accountStamp }: Principal): Promise<Principal> {
    if (session !== undefined) {
      const { principal, until } = await this.#lookUpSession(name, session);
      return Number.isFinite(until) ? { ...principal, expiresAt: until } : principal;
    }
    const account = await this.deps.accountStore.get(name);
    const stamps = account === undefined ? [] : [creationStamp(account), passwordStamp(account)];
    if (account !== undefined && stamps.some((stamp) => stamp === accountStamp)) return principalOf(account, undefined);
    throw new CairnError('unauthenticated', 'the account was removed or its password was changed');
  }
}

function ended(caller: Pick<Principal, 'name' | 'credential'>): CairnError {
  return new CairnError('unauthenticated', 'the token was revoked or has expired', { subject: subjectOf(caller) });
}

/** False for OIDC callers, whose confirmation needs no metadata. */
function hasSameCredentials(a: Principal, b: Principal): boolean {
  return !a.issuerStamp && a.name === b.name && a.session?.id === b.session?.id && a.accountStamp === b.accountStamp;
}

function creationStamp({ createdAt }: Account): string {
  return `${createdAt}`;
}

function passwordStamp({ passwordHash = '' }: Account): string {
  return createHash('sha256').update(passwordHash).digest('base64');
}

/** The input of the cache key. The first letter separates the kinds of credentials. */
function presentedBy({ authorization, certificateName }: Caller): string | undefined {
  if (authorization !== undefined) return `a${authorization}`;
  return certificateName === undefined ? undefined : `c${certificateName}`;
}

function principalOf(account: Account, session: Session | undefined, token?: LongLivedToken): Principal {
  const { name, roles } = account;
  const all = operationsOf(roles);
  const granted = all.filter((operation) => token === undefined || token.operations.includes(operation));
  // Records of 0.2.0 lack `isLimited`. A token with `admin` could grant itself anything, so it is never limited.
  const isLimited = (token?.isLimited ?? granted.length < all.length) && !granted.includes('admin');
  const ofAccount = { operations: new Set(all), grants: account.grants };
  const ofToken = token && {
    operations: new Set(token.operations),
    grants: token.grants === 'account' ? account.grants : token.grants,
  };
  const grants = commonGrants(ofAccount, ofToken ?? ofAccount);
  return {
    name,
    roles,
    operations: new Set(granted),
    session,
    isLimited,
    accountStamp: creationStamp(account),
    ...(grants.length > 0 && { grants }),
  };
}

/** Adds the right to read the public namespaces, and the settings that concern the principal. */
function withNamespaces(principal: Principal, { namespaces, publicBlobs }: AuthenticatorDeps): Principal {
  const all = namespaces();
  const own = ownRights(principal);
  const opened = all.filter(({ namespace, isPublic }) => isPublic && !allows(own, 'read', namespace));
  const grants = [
    ...own.grants,
    ...opened.map(({ namespace }): Grant => ({ namespace, operations: ['read'], isPublic: true })),
  ];
  const isConcerned = (settings: NamespaceSettings) =>
    principal.operations.size > 0 ||
    grants.some(({ namespace }) => covers(namespace, settings.namespace) || matchedNamespace(settings, namespace));
  // Responses to callers with credentials never have a lifetime.
  const isCached = (each: NamespaceSettings) => each.isPublic && each.maxAgeSeconds && isAnonymous(principal);
  const settings = all.filter((each) => (affectsKeys(each) || isCached(each)) && isConcerned(each));
  const isPublicOnly = opened.length > 0 && !publicBlobs && !allowsAnywhere(own, 'read');
  const { grants: _grants, isPublicOnly: _isPublicOnly, settings: _settings, ...rest } = principal;
  return {
    ...rest,
    ...(grants.length > 0 && { grants }),
    ...(isPublicOnly && { isPublicOnly }),
    ...(settings.length > 0 && { settings }),
  };
}
