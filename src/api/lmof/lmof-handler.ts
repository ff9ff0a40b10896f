// The LMOF protocol handler: wraps a socket in an `LmofConnection`, and reports its calls to the log and metrics.

import type { Socket } from 'node:net';
import type { ByteBudget } from '../../base/async/byte-budget.js';
import type { Logger } from '../../base/monitoring/logger.js';
import { refusalMark } from '../audit/audit-entry.js';
import type { AnonymousRequests } from '../auth/anonymous-requests.js';
import { connectionOf } from '../auth/connection.js';
import type { CallObserver } from '../common/call-log.js';
import { isServerFault } from '../common/error-map.js';
import { LmofConnection } from './lmof-connection.js';
import { type LmofSessionDeps, lmofSession } from './lmof-session.js';

export interface LmofHandlerDeps extends LmofSessionDeps {
  /** The memory budget shared by all requests. */
  readonly budget: ByteBudget;
  readonly anonymous: AnonymousRequests;
  readonly logger: Logger;
  nextCallId(): string;
  readonly onCall: CallObserver;
}

/** Accepts sockets that start with the LMOF magic number. The caller runs the connection. */
export function lmofHandler(deps: LmofHandlerDeps): (socket: Socket) => LmofConnection {
  const { clock, budget, logger, nextCallId, onCall } = deps;
  return (socket) => {
    const connection = connectionOf(socket);
    const session = lmofSession(deps, connection, socket);
    return new LmofConnection(socket, {
      clock,
      budget,
      session,
      enterAnonymous: (evict) => deps.anonymous.enter(connection.address, evict),
      onCall({ fault, method, code, deletedFileId: fileId, ...call }) {
        const id = nextCallId();
        if (code !== 'ok' && isServerFault(code)) {
          logger.error({ err: fault, code, method: `LMOF ${method}`, call: id }, 'call failed');
        }
        const deleted = fileId === undefined ? undefined : ({ event: 'delete', details: { file_id: fileId } } as const);
        const audit = refusalMark(fault, deleted?.details) ?? deleted;
        const { caller } = session;
        onCall({
          ...call,
          audit,
          id,
          peer: connection.peer,
          account: caller.name,
          caller,
          protocol: 'lmof',
          method,
          code,
        });
        // The next request keeps this principal if it is public or refused.
        caller.writes?.clear();
      },
    });
  };
}
