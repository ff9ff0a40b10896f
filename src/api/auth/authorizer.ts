// The one place that decides who may do what. A face asks before it reads anything of a request's body, and learns who makes
// the call. On a server without accounts everybody may do everything.

import type { Clock } from '../../base/clock.js';
import type { Authenticator } from './authenticator.js';
import type { Caller } from './credentials.js';
import { authorize, everybody, nobody, type Permission, type Principal } from './principal.js';
import { type Readmit, RevocationWatch } from './revocation-watch.js';

export interface Authorizer {
  /** Whether everybody may do everything now, since there are no accounts. */
  isOpen(): boolean;
  /**
   * Answers at once where it can. `unauthenticated` for credentials that are missing or not good, `permission_denied` when
   * the caller lacks the right, `overloaded` after too many failed logins.
   */
  admit(caller: Caller, need: Permission): Principal | Promise<Principal>;
  readonly readmit: Readmit;
  /** For calls that may last: see `RevocationWatch`. */
  readonly watch: RevocationWatch['watch'];
}

/** The gate of a server that keeps no accounts. */
export const openGate: Authorizer = {
  isOpen: () => true,
  admit: () => everybody,
  readmit: async () => {},
  watch: () => () => {},
};

export interface AuthorizerDeps {
  readonly authenticator: Pick<Authenticator, 'authenticate' | 'reauthenticate'>;
  readonly clock: Pick<Clock, 'after'>;
  /** Whether there are accounts now. */
  readonly isClosed: () => boolean;
}

export function createGate({ authenticator, clock, isClosed }: AuthorizerDeps): Authorizer {
  const readmit: Readmit = async (principal, need) => {
    if (isClosed()) authorize(await authenticator.reauthenticate(principal), need);
  };
  const revocations = new RevocationWatch(clock, readmit);
  return {
    readmit,
    watch: (principal, need, end) => revocations.watch(principal, need, end),
    isOpen: () => !isClosed(),
    admit(caller, need) {
      if (!isClosed()) return everybody;
      if (need === 'public') return nobody;
      const principal = authenticator.authenticate(caller);
      if (!(principal instanceof Promise)) return admitted(principal, need);
      return principal.then((found) => admitted(found, need));
    },
  };
}

function admitted(principal: Principal, need: Permission): Principal {
  authorize(principal, need);
  return principal;
}
