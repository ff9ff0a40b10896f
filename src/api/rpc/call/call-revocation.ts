// Ends a call whose caller has lost its permission, for both the general handler and the fast path.

import type { ConnectError } from '@connectrpc/connect';
import { errorCodeHeader } from '../../../base/errors.js';
import type { Principal } from '../../auth/principal.js';
import type { CallWatch } from '../../auth/revocation-watch.js';
import { asConnectError } from '../../common/error-map.js';
import { permissionOfMethod, rulesOf } from './method-rules.js';
import type { RpcDeps } from './rpc-deps.js';

/**
 * The status of a call that `RevocationWatch` ends. Cairn's own clients take `unauthenticated` for a refusal before any effect. For
 * them this is an interruption, after which they resume with their next token.
 */
export function revocationStatus(reason: unknown): ConnectError {
  const status = asConnectError(reason);
  status.metadata.set(errorCodeHeader, 'unavailable');
  return status;
}

/** Calls `end` if the call loses its right. `principal` is that of `forRequest`. Undefined for calls from nodes. */
export function watchCall(
  { watchRevocation }: Pick<RpcDeps, 'watchRevocation'>,
  method: string,
  principal: Principal,
  end: (reason: unknown) => void,
): CallWatch | undefined {
  return watchRevocation?.(principal, permissionOfMethod(method), end, rulesOf(method));
}
