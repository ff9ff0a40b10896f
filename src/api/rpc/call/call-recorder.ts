// Reports a finished call to the log and the metrics, with the same record whether the general handler or the lane served it.

import type { CallRecord } from '../../common/call-log.js';
import type { CallState } from './call-state.js';
import type { RpcDeps } from './rpc-deps.js';

/** Call it when the answer is closed; `answered` tells whether it had been given in full. */
export type RecordCall = (answered: boolean, bytesIn: number, bytesOut: number) => void;

/** The call's time begins now. */
export function callRecorder(
  deps: Pick<RpcDeps, 'clock' | 'onCall'>,
  call: CallState,
  { peer, protocol }: Pick<CallRecord, 'peer' | 'protocol'>,
): RecordCall {
  const started = deps.clock.monotonic();
  return (answered, bytesIn, bytesOut) => {
    const code = call.code ?? (answered ? 'unknown' : 'canceled');
    const milliseconds = deps.clock.monotonic() - started;
    const { id, account, method } = call;
    deps.onCall({ id, peer, account, protocol, method, code, bytesIn, bytesOut, milliseconds });
  };
}
