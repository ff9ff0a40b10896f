// The dependencies that every RPC uses, whatever its service. Defaults are in `server/config/config.ts`.

import type { ByteBudget } from '../../../base/async/byte-budget.js';
import type { Clock } from '../../../base/clock.js';
import type { Logger } from '../../../base/monitoring/logger.js';
import type { AnonymousRequests } from '../../auth/anonymous-requests.js';
import type { Authorizer } from '../../auth/authorizer.js';
import type { ProxyDeps } from '../../auth/connection.js';
import type { Caller } from '../../auth/credentials.js';
import type { Principal } from '../../auth/principal.js';
import type { PublicBlobDeps } from '../../auth/public-blobs.js';
import type { CallRecord } from '../../common/call-log.js';
import type { MessageSpool } from '../../flow/message-spool.js';
import type { Uploads } from '../../uploads/open-uploads.js';

/** Admits a call before its body is read, or throws. `session` identifies its HTTP/2 connection. */
export type Admission = (
  method: string,
  header: Pick<Headers, 'get'>,
  caller: Caller,
  session: object | undefined,
) => Principal | Promise<Principal>;

export interface RpcDeps extends ProxyDeps, PublicBlobDeps {
  readonly logger: Logger;
  readonly clock: Clock;
  readonly admit: Admission;
  /** Ends calls whose credentials were revoked; undefined for calls from nodes. */
  readonly watchRevocation: Authorizer['watch'] | undefined;
  /** Throws during maintenance. */
  readonly refuseWrites?: (() => void) | undefined;
  /** When it aborts, calls in flight fail with `unavailable`. */
  readonly shutdown: AbortSignal;
  /** Memory that streams may use beyond their initial buffers. */
  readonly budget: ByteBudget;
  /** Memory for buffered messages, shared by all calls. When it is exhausted, further messages are refused. */
  readonly messageBudget: ByteBudget;
  /** Without it, slow messages stay in memory. */
  readonly spool?: MessageSpool | undefined;
  /** Undefined for calls from nodes. */
  readonly uploads?: Uploads | undefined;
  /** Limits the calls of callers without valid credentials. */
  readonly anonymous: AnonymousRequests;
  nextCallId(): string;
  /** Called once per call, when its response is closed. Must not throw. */
  onCall(call: CallRecord): void;
}
