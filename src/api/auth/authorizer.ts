// The single point of access control. Every protocol handler calls it before reading a request's body, and receives the
// caller's principal. A server without accounts allows everything.

import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import type { Authenticator } from './authenticator.js';
import { type Caller, lacksToken } from './credentials.js';
import { anonymousPrincipal, authorize, type Permission, type Principal, unrestrictedPrincipal } from './principal.js';
import { type Readmit, RevocationWatch } from './revocation-watch.js';

export interface Authorizer {
  /** Whether all requests are allowed, because no account exists. */
  isOpen(): boolean;
  /**
   * Synchronous when possible. Throws `unauthenticated` for missing or invalid credentials, `permission_denied` if the
   * caller lacks the permission, and `overloaded` after too many failed logins.
   */
  admit(caller: Caller, permission: Permission): Principal | Promise<Principal>;
  readonly readmit: Readmit;
  /** See `RevocationWatch`. */
  readonly watch: RevocationWatch['watch'];
}

export interface AuthorizerDeps {
  readonly authenticator: Pick<Authenticator, 'authenticate' | 'reauthenticate'> & { readonly generation: unknown };
  readonly clock: Pick<Clock, 'after'>;
  /** Whether any account exists. */
  readonly isClosed: () => boolean;
}

export function createAuthorizer({ authenticator, clock, isClosed }: AuthorizerDeps): Authorizer {
  const readmit: Readmit = async (principal, permission, forgivesExpiry) =>
    isClosed() ? authenticator.reauthenticate(principal, permission, forgivesExpiry) : principal;
  const revocations = new RevocationWatch({ clock, readmit, generation: () => authenticator.generation });
  return {
    readmit,
    watch: revocations.watch.bind(revocations),
    isOpen: () => !isClosed(),
    admit(caller, permission) {
      if (!isClosed()) return unrestrictedPrincipal;
      if (permission === 'public') return anonymousPrincipal;
      const isTokenless = caller.authorization !== undefined && lacksToken(caller.authorization);
      // A request with the header never acts by its certificate. Workers and the origin check rely on that.
      const presented = isTokenless ? { ...caller, authorization: undefined, certificateName: undefined } : caller;
      const principal = authenticator.authenticate(presented, permission);
      if (!(principal instanceof Promise)) return admitted(principal, permission);
      return principal.then((found) => admitted(found, permission), throwNotStarted);
    },
  };
}

/** Tells the client that it may send the call to another server, even if the call is not idempotent. */
function throwNotStarted(error: unknown): never {
  if (!(error instanceof CairnError) || error.code !== 'unavailable' || error.reason !== undefined) throw error;
  const { message, subject, publicMessage } = error;
  throw new CairnError('unavailable', message, { cause: error, subject, publicMessage, reason: 'not_started' });
}

function admitted(principal: Principal, permission: Permission): Principal {
  authorize(principal, permission);
  return principal;
}
