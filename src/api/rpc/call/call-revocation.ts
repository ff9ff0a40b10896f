// Ends a call whose caller has lost its permission, for both the general handler and the fast path.

import type { ConnectError } from '@connectrpc/connect';
import { errorCodeHeader } from '../../../base/errors.js';
import type { Principal } from '../../auth/principal.js';
import { asConnectError } from '../../common/error-map.js';
import { permissionOfMethod, rulesOf } from './method-rules.js';
import type { RpcDeps } from './rpc-deps.js';

/** A revoked call whose client has not read the status after this time is reset. */
export const revokedCallMillisecondsMax = 5000;

/**
 * The status of a call that `RevocationWatch` ends. Cairn's own clients take `unauthenticated` for a refusal before any effect. For
 * them this is an interruption, after which they resume with their next token.
 */
export function revocationStatus(reason: unknown): ConnectError {
  const status = asConnectError(reason);
  status.metadata.set(errorCodeHeader, 'unavailable');
  return status;
}

/**
 * Calls `end` if the permission is lost, until the returned function is called. A transfer is finite, so it
 * outlasts an outage of the metadata. It also outlasts the expiry of its token, since a CI job's token can be shorter than one download.
 */
export function watchCall(
  { watchRevocation, clock }: Pick<RpcDeps, 'watchRevocation' | 'clock'>,
  method: string,
  principal: Principal,
  end: (reason: unknown) => void,
): (() => void) | undefined {
  if (watchRevocation === undefined) return undefined;
  const need = permissionOfMethod(method);
  const isTransfer = rulesOf(method)?.isTransfer ?? need.endsWith(':blob');
  const onLoss = (reason: unknown) => {
    if (!isTransfer || !hasExpired(principal, clock.now())) end(reason);
  };
  return watchRevocation(principal, need, onLoss, { failsOpen: isTransfer });
}

/** A login outlives its access token. */
function hasExpired({ session, expiresAt = Number.POSITIVE_INFINITY }: Principal, now: number): boolean {
  return session?.kind !== 'login' && expiresAt <= now;
}
