// One record format for the finished calls of all protocols, and the observers that log them.

import type { ErrorCode } from '../../base/errors.js';
import type { MissCause } from '../../base/names/miss-cause.js';
import { mib } from '../../base/units.js';

/** A call gets one extra second for this many bytes, sent or received, before it counts as slow. */
const slowTransferBytes = mib;

/** `account` covers passwords, grants, tokens and the settings of namespaces. */
export type AuditEvent =
  'login' | 'logout' | 'use' | 'write' | 'refused' | 'account' | 'cluster' | 'delete' | 'move' | 'link';

/** The part of a principal that the audit log reads. */
export interface AuditedCaller {
  /** See `Writer`. Undefined for a node, and for a caller without credentials. */
  readonly credential?: string | undefined;
  readonly run?: string | undefined;
  /** What the request has been authorized to write, in namespaces that log writes. */
  readonly writes?: Set<string>;
}

/** What a handler adds to the record of a call that is audited. Details must never include secrets. */
export interface AuditMark extends Omit<AuditedCaller, 'writes'> {
  readonly event: AuditEvent;
  /** The caller, if the call was refused before it was admitted. */
  readonly account?: string | undefined;
  readonly details: Readonly<Record<string, unknown>>;
}

/** A cache key that a call has looked up in vain. */
export interface LoggedMiss {
  readonly namespace: string;
  readonly key: string;
  readonly cause: MissCause;
}

/** A finished RPC. */
export interface CallRecord {
  readonly id: string;
  /** The client's `ip:port`; empty if it had already disconnected. */
  readonly peer: string;
  /** The caller's account; empty if the call needed none or was refused. */
  readonly account: string;
  readonly caller?: AuditedCaller | undefined;
  readonly protocol: 'connect' | 'grpc' | 'grpc-web';
  /** `package.Service/Method`. */
  readonly method: string;
  /** `ok`, or the Connect code's name (`not_found`); `unknown` for requests that failed before they reached a method. */
  readonly code: string;
  /** The sizes of the request and response bodies. */
  readonly bytesIn: number;
  readonly bytesOut: number;
  readonly milliseconds: number;
  /** Set if the call belongs in the audit log. */
  readonly audit?: AuditMark | undefined;
  readonly miss?: LoggedMiss | undefined;
}

/** For HTTP, `method` is the HTTP method and the route, as in `PUT /blobs/{hash}`. */
export type Call = CallRecord | OtherCall;

/** A call over plain HTTP, S3 or LMOF. */
export interface OtherCall extends Omit<CallRecord, 'protocol' | 'code'> {
  readonly protocol: 'http' | 's3' | 'lmof';
  readonly code: ErrorCode | 'ok';
}

export type CallObserver = (call: Call) => void;

/** The subset of pino's logger that is used here. */
export interface DebugLogger {
  debug(fields: object, message: string): void;
  isLevelEnabled(level: 'debug'): boolean;
}

export interface SlowCallLogger {
  info(fields: object, message: string): void;
}

/** Logs every call at debug level. */
export function callLogger(logger: DebugLogger): CallObserver {
  return (call) => {
    if (logger.isLevelEnabled('debug')) logger.debug({ ...call, audit: undefined, caller: undefined }, 'call');
  };
}

/** Calls that are expected to take long: open-ended streams and bulk operations. */
const longCalls =
  /^\S+\/(Watch\w*|\w*Hold\w*|SyncEvents|MessageStream|Publish|Subscribe|NegotiateBlobs|Fill|AwaitWrites|CollectParts|GetFingerprints|MeasureNamespaces|ListCacheKeys|ClearNamespace|CheckBlobs|ServerReflectionInfo)$| \/streams\//;

/** Logs calls that take longer than `milliseconds` plus an allowance for the bytes they transfer. */
export function slowCallLogger(logger: SlowCallLogger, milliseconds: number): CallObserver {
  return (call) => {
    if (call.milliseconds <= milliseconds) return;
    const transferMilliseconds = (1000 * (call.bytesIn + call.bytesOut)) / slowTransferBytes;
    if (call.milliseconds - transferMilliseconds > milliseconds && !longCalls.test(call.method)) {
      logger.info({ ...call, audit: undefined, caller: undefined }, 'slow call');
    }
  };
}

export function observeAll(observers: readonly CallObserver[]): CallObserver {
  return (call) => {
    for (const observe of observers) observe(call);
  };
}

/** Returns a generator of short, sequential call ids. */
export function callIds(): () => string {
  let last = 0;
  return () => (++last).toString(36);
}
