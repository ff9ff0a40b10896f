// Finished calls of every face, in one shape, for the metrics and the log.

import type { ErrorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';

/** One finished call, for logs and metrics. */
export interface CallRecord {
  readonly id: string;
  /** `ip:port` of the caller, or empty when it was gone already. */
  readonly peer: string;
  /** Name of the account that made the call; empty when the call needed none, or was not admitted. */
  readonly account: string;
  readonly protocol: 'connect' | 'grpc' | 'grpc-web';
  /** `package.Service/Method`. */
  readonly method: string;
  /** `ok`, or the Connect code's name (`not_found`); `unknown` for requests that failed before they reached a method. */
  readonly code: string;
  /** Bytes of the request's and the response's body. */
  readonly bytesIn: number;
  readonly bytesOut: number;
  readonly milliseconds: number;
}

/** One finished call. Over REST `method` is the HTTP method and the route, as in `PUT /blobs/{hash}`. */
export type Call = CallRecord | OtherCall;

/** A call over plain HTTP or LMOF. Its `code` is one of Cairn's own. */
export interface OtherCall extends Omit<CallRecord, 'protocol' | 'code'> {
  readonly protocol: 'http' | 'lmof';
  readonly code: ErrorCode | 'ok';
}

export type CallObserver = (call: Call) => void;

/** The part of a logger used here; pino fits. */
export interface DebugLogger {
  debug(fields: object, message: string): void;
  isLevelEnabled(level: 'debug'): boolean;
}

export interface SlowCallLogger {
  info(fields: object, message: string): void;
}

/** Logs every call at debug level, and costs next to nothing at others. */
export function callLogger(logger: DebugLogger): CallObserver {
  return (call) => {
    if (logger.isLevelEnabled('debug')) logger.debug(call, 'call');
  };
}

/** Calls that last as long as somebody wants to hear or say more, or that do much in one go. */
const longCalls =
  /^\S+\/(Watch\w*|\w*Hold\w*|SyncEvents|MessageStream|Publish|Subscribe|NegotiateBlobs|Fill|AwaitWrites|CollectParts|CheckBlobs|ServerReflectionInfo)$| \/streams\//;

/** Logs calls that take longer than this, beside what their bytes may take. */
export function slowCallLogger(logger: SlowCallLogger, milliseconds: number): CallObserver {
  return (call) => {
    if (call.milliseconds <= milliseconds) return;
    const transferMilliseconds = (1000 * (call.bytesIn + call.bytesOut)) / limits.slowTransferBytes;
    if (call.milliseconds - transferMilliseconds > milliseconds && !longCalls.test(call.method)) {
      logger.info(call, 'slow call');
    }
  };
}

/** One observer that tells all of these. */
export function observeAll(observers: readonly CallObserver[]): CallObserver {
  return (call) => {
    for (const observe of observers) observe(call);
  };
}

/** Names for calls: short, unique in this process. */
export function callIds(): () => string {
  let last = 0;
  return () => (++last).toString(36);
}
