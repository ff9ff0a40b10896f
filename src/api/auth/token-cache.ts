// A worker's cache of verified credentials, which saves a call to the main thread per request. It mirrors the cache of the
// main thread's `Authenticator`: an entry expires when the original does, and all entries are void as soon as the
// authenticator reports any change. Refusals are never cached.

import { hash } from 'node:crypto';
import type { Clock } from '../../base/clock.js';
import { accessLimits } from '../../base/limits/access.js';
import { boundedMap } from '../../base/memory/bounded-map.js';
import { type Random, uniqueName } from '../../base/random.js';
import type { Caller } from './credentials.js';
import { anonymousPrincipal, authorize, type Permission, type Principal } from './principal.js';

export interface TokenCacheDeps {
  /** Calls `Authorizer.admit` in the main thread. */
  admit(caller: Caller, permission: Permission): Promise<Principal>;
  /** A counter in shared memory that the authenticator's `onInvalidate` increments. */
  generation(): number;
  readonly clock: Pick<Clock, 'now'>;
  readonly random: Random;
}

interface Entry {
  readonly principal: Principal;
  readonly generation: number;
  readonly expiresAt: number;
}

export class TokenCache {
  /** By `#keyOf`. */
  readonly #entries = boundedMap<string, Entry>(accessLimits.credentialCacheCountMax);
  readonly #salt: string;

  constructor(private readonly deps: TokenCacheDeps) {
    this.#salt = uniqueName(deps.random);
  }

  /** Same contract as `Authorizer.admit` on a server with accounts. Synchronous on a cache hit. */
  admit(caller: Caller, permission: Permission): Principal | Promise<Principal> {
    // Handlers recognize this principal by identity, which a copy from the main thread would lack.
    if (permission === 'public') return anonymousPrincipal;
    const { admit, generation, clock } = this.deps;
    const key = this.#keyOf(caller);
    // Read before the call, so that a change during the call voids its result.
    const current = generation();
    const entry = this.#entries.peek(key);
    if (entry?.generation === current && clock.now() < entry.expiresAt) {
      authorize(entry.principal, permission);
      return entry.principal;
    }
    this.#entries.delete(key);
    return admit(caller, permission).then((principal) => {
      if (generation() !== current) return { ...principal, mayBeOutdated: true };
      const { cachedUntil: expiresAt } = principal;
      if (expiresAt !== undefined) this.#entries.set(key, { principal, generation: current, expiresAt });
      return principal;
    });
  }

  /** A password must not stay in memory. The key of a caller without credentials is empty. */
  #keyOf({ authorization, certificateName }: Caller): string {
    if (authorization === undefined) return certificateName === undefined ? '' : `certificate ${certificateName}`;
    return /^bearer /i.test(authorization) ? authorization : hash('sha256', this.#salt + authorization, 'base64');
  }
}
