// Reports a finished call to the log and the metrics, for both the general handler and the fast path.

import type { CallRecord } from '../../common/call-log.js';
import type { CallState } from './call-state.js';
import type { RpcDeps } from './rpc-deps.js';

/** Call it when the response is closed. `isComplete` is whether the response was ended normally. */
export type RecordCall = (isComplete: boolean, bytesIn: number, bytesOut: number) => void;

/** Starts timing the call. */
export function callRecorder(
  deps: Pick<RpcDeps, 'clock' | 'onCall'>,
  call: CallState,
  { peer, protocol }: Pick<CallRecord, 'peer' | 'protocol'>,
): RecordCall {
  const started = deps.clock.monotonic();
  return (isComplete, bytesIn, bytesOut) => {
    const code = call.code ?? (isComplete ? 'unknown' : 'canceled');
    const milliseconds = deps.clock.monotonic() - started;
    const { id, account, caller, method, audit, miss } = call;
    deps.onCall({ id, peer, account, caller, protocol, method, code, bytesIn, bytesOut, milliseconds, audit, miss });
  };
}
