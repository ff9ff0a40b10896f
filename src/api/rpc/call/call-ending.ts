// Determines the error of a failed call, for both the general handler and the fast path.

import { Code, ConnectError } from '@connectrpc/connect';
import { CairnError } from '../../../base/errors.js';
import { Transport } from '../../../gen/zako/v1/transport/transport_pb.js';
import { refusalMark } from '../../audit/audit-entry.js';
import { toConnectError } from '../../common/error-map.js';
import { type CallState, codeName } from './call-state.js';
import type { RpcDeps } from './rpc-deps.js';

export type CallSignal = Pick<AbortSignal, 'aborted' | 'reason'>;

/** Returns the error to send. Records its code in the call's state, and logs server faults. */
export function refusalOf(
  deps: Pick<RpcDeps, 'logger' | 'shutdown'>,
  call: CallState,
  error: unknown,
  signal: CallSignal,
): ConnectError {
  const translated = toConnectError(endOfCall(error, signal, deps.shutdown), {
    logger: deps.logger,
    method: call.method,
    callId: call.id,
    outOfRange: call.method.startsWith(`${Transport.typeName}/`) ? Code.InvalidArgument : Code.OutOfRange,
  });
  call.code = codeName(translated.code);
  call.audit = refusalMark(error, call.audit?.details) ?? call.audit;
  return translated;
}

/** Replaces an error that an abort caused with the abort's reason: shutdown, deadline or disconnect. */
function endOfCall(error: unknown, signal: CallSignal, shutdown: AbortSignal): unknown {
  const isAftermath = error instanceof CairnError ? error.code === 'canceled' : true;
  if (!signal.aborted || !isAftermath) return error;
  if (shutdown.aborted) return new CairnError('unavailable', 'the server is shutting down');
  if (signal.reason instanceof ConnectError) return signal.reason;
  return new CairnError('canceled', 'the call was canceled');
}
