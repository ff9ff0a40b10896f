// Authenticates a tier's callers with the accounts of its upstream. A result is remembered under the upstream's
// credentials version, which each probe reports. When the version changes, no earlier result admits anyone, and all
// are checked again in the background. So a revocation takes effect within one probe, and stays in effect if the
// upstream goes away afterwards. While the upstream cannot decide, the results of its current version hold.

import { createHash } from 'node:crypto';
import type { Caller } from '../../api/auth/credentials.js';
import { grantOperations, widened } from '../../api/auth/grants.js';
import {
  noCredentials,
  type Operation,
  operations,
  type Permission,
  type Principal,
  roles,
} from '../../api/auth/principal.js';
import { Semaphore } from '../../base/async/semaphore.js';
import { SingleFlight } from '../../base/async/single-flight.js';
import type { Clock } from '../../base/clock.js';
import { CairnError, errorReason } from '../../base/errors.js';
import { accessLimits } from '../../base/limits/access.js';
import { tierLimits } from '../../base/limits/tier.js';
import { boundedMap } from '../../base/memory/bounded-map.js';
import type { UpstreamCaller } from '../../client/services/tier-client.js';
import { isUndecided, type Upstream, UpstreamInconclusive, UpstreamUnusable } from '../../tier/upstream.js';

/** Callers whose permissions a tier remembers. */
const tierCallersCountMax = 4096;
/** Concurrent checks of remembered callers, after accounts have changed. */
const tierCallerRechecksCountMax = 8;
/** How long after its last contact with the upstream a tier still admits the callers that it remembers. */
export const tierOfflineAccessMilliseconds = 24 * 3_600_000;

/** A caller as the tier saves it. `key` is the SHA-256 of the credentials. */
export interface SavedCaller {
  readonly key: string;
  readonly caller: UpstreamCaller;
  readonly version: string;
}

interface Entry extends SavedCaller {
  readonly principal: Principal;
  /** Undefined for a saved caller that has not called since the start. */
  readonly checked?: { readonly authorization: string; readonly at: number };
}

export interface UpstreamCallersDeps {
  readonly upstream: Pick<Upstream, 'call' | 'contact' | 'failure'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly saved: readonly SavedCaller[];
  /** Called when `saved` has changed. */
  onChange(): void;
}

/** Whether the tier's own token is too weak to pass on this operation. */
export function exceedsTier({ contact }: Pick<Upstream, 'contact'>, operation: string): boolean {
  return (operation === 'write' || operation === 'delete') && !contact.info.operations.includes(operation);
}

/** Does not name the upstream, since the caller is not authenticated. */
export class UnknownCaller extends CairnError {
  constructor(failure: unknown) {
    const { cause } = failure as Error;
    // Only the upstream's own refusals have a reason. The error of a connection has its address.
    const message =
      failure instanceof UpstreamInconclusive && errorReason(cause) !== undefined
        ? `the upstream cannot check these credentials: ${(cause as Error).message}`
        : 'the upstream is away, and this tier cannot check these credentials without it';
    super('unavailable', message, { reason: 'upstream_failed' });
  }
}

/** The reason keeps the command from advising a login, which a tier refuses. */
function unauthenticated({ message }: { readonly message: string }): CairnError {
  return new CairnError('unauthenticated', message, { reason: 'upstream_credentials' });
}

export class UpstreamCallers {
  /** Evicts the least recently checked caller. */
  readonly #entries = boundedMap<string, Entry>(tierCallersCountMax);
  readonly #keys = new WeakMap<Principal, string>();
  readonly #checks = new SingleFlight<Principal>();
  readonly #rechecks = new Semaphore(tierCallerRechecksCountMax);
  #isRechecking = false;

  constructor(private readonly deps: UpstreamCallersDeps) {
    for (const saved of deps.saved) this.#remember(saved);
  }

  /** The callers with tokens. A fast hash of a password must not reach the disk. */
  get saved(): SavedCaller[] {
    const withTokens = this.#oldestFirst().filter(({ caller }) => caller.session !== undefined);
    return withTokens.map(({ key, caller, version }) => ({ key, caller, version }));
  }

  /** Throws `unauthenticated` as the upstream would, and `UnknownCaller` if it cannot decide. */
  authenticate({ authorization = '', via }: Pick<Caller, 'authorization' | 'via'>): Principal | Promise<Principal> {
    if (authorization === '' && !this.deps.upstream.contact.info.hasPublicNamespaces)
      throw unauthenticated(noCredentials());
    if (authorization.length > accessLimits.credentialCharactersMax) {
      throw new CairnError('unauthenticated', 'the Authorization header is too long');
    }
    const key = createHash('sha256').update(authorization).digest('base64');
    return (
      this.#remembered(key) ??
      this.#check(key, authorization, via?.recheck).catch((error: unknown) => {
        if (!isUndecided(error)) throw error;
        const principal = this.#remembered(key, true);
        if (principal === undefined) throw new UnknownCaller(error);
        // Otherwise each of its requests would wait for a check that fails.
        this.#entries.set(key, { ...this.#entries.peek(key)!, checked: { authorization, at: this.deps.clock.now() } });
        return principal;
      })
    );
  }

  get generation(): string {
    return this.deps.upstream.contact.info.credentialsVersion;
  }

  /** Returns an earlier principal with its current permissions. The upstream tells nothing of a token that has expired. */
  async reauthenticate(principal: Principal, _permission?: Permission, forgivesExpiry = false): Promise<Principal> {
    if (forgivesExpiry && (principal.expiresAt ?? Number.POSITIVE_INFINITY) <= this.deps.clock.now()) return principal;
    const key = this.#keys.get(principal) ?? '';
    const authorization = this.#entries.peek(key)?.checked?.authorization;
    return this.#remembered(key) ?? this.authenticate({ authorization });
  }

  /**
   * Authenticates the remembered callers again if the upstream's accounts or tokens have changed, so that a revoked
   * token is not admitted in the next outage. Call it after each probe of the upstream.
   */
  async recheck(): Promise<void> {
    const { upstream, onChange } = this.deps;
    if (this.#isRechecking || upstream.failure !== undefined) return;
    this.#isRechecking = true;
    const { credentialsVersion } = upstream.contact.info;
    const outdated = this.#oldestFirst().filter(({ version }) => version !== credentialsVersion);
    const recheck = async ({ key, caller, checked }: Entry) => {
      if (checked !== undefined && !this.#hasExpired(caller))
        await this.#rechecks.run(() => this.#check(key, checked.authorization, true));
      else if (this.#entries.delete(key)) onChange();
    };
    await Promise.allSettled(outdated.map(recheck));
    this.#isRechecking = false;
  }

  #oldestFirst(): Entry[] {
    return Array.from(this.#entries.entries(), ([, entry]) => entry).reverse();
  }

  #hasExpired({ expiresAt = Number.POSITIVE_INFINITY }: UpstreamCaller): boolean {
    return expiresAt <= this.deps.clock.now();
  }

  /** `isUndecidable` if the upstream has just failed to check these credentials. */
  #remembered(key: string, isUndecidable = false): Principal | undefined {
    const { failure, contact } = this.deps.upstream;
    if (failure instanceof UpstreamUnusable) throw failure;
    const entry = this.#entries.peek(key);
    const now = this.deps.clock.now();
    if (entry?.version !== contact.info.credentialsVersion || this.#hasExpired(entry.caller)) return undefined;
    const until =
      failure === undefined && !isUndecidable
        ? (entry.checked?.at ?? 0) + tierLimits.tierCallerRecheckMilliseconds
        : contact.at + tierOfflineAccessMilliseconds;
    return now < until ? entry.principal : undefined;
  }

  #check(key: string, authorization: string, isRecheck = false): Promise<Principal> {
    const { upstream, clock, onChange } = this.deps;
    // The version from before the call, so that a change during the call outdates the result.
    const version = upstream.contact.info.credentialsVersion;
    return this.#checks.run(`${version} ${key}`, async () => {
      const caller = await upstream.call(({ tier }) => tier.caller(authorization, isRecheck));
      const before = this.#entries.peek(key);
      if (caller instanceof CairnError) {
        if (caller.code !== 'unauthenticated') throw caller;
        if (this.#entries.delete(key)) onChange();
        throw unauthenticated(caller);
      }
      const principal = this.#remember({ key, caller, version, checked: { authorization, at: clock.now() } });
      if (before?.version !== version) onChange();
      return principal;
    });
  }

  #remember(entry: Omit<Entry, 'principal'>): Principal {
    const { account, credential, run, session, expiresAt, grants = [], settings = [], ...granted } = entry.caller;
    const isAllowed = (operation: Operation) =>
      granted.operations.includes(operation) && !exceedsTier(this.deps.upstream, operation);
    const principal: Principal = {
      name: account,
      credential,
      run,
      session,
      ...(expiresAt !== undefined && { expiresAt }),
      roles: roles.filter((role) => granted.roles.includes(role)),
      operations: new Set(operations.filter(isAllowed)),
      grants: grants.map(({ namespace, operations: allowed }) => ({
        namespace,
        operations: grantOperations.filter(
          (each) => allowed.includes(each) && !exceedsTier(this.deps.upstream, widened(each)),
        ),
      })),
      ...(granted.isPublicOnly && { isPublicOnly: true }),
      ...(settings.length > 0 && { settings }),
    };
    this.#keys.set(principal, entry.key);
    this.#entries.set(entry.key, { ...entry, principal });
    return principal;
  }
}
