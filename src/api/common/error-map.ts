// Maps Cairn's error codes to those of each protocol. A code without a row fails to compile. Unexpected errors reach
// the client as `internal` with a fixed message, and their cause is logged.

import { Code, ConnectError } from '@connectrpc/connect';
import { codeToString } from '@connectrpc/connect/protocol-connect';
import { formatTime } from '../../base/clock.js';
import {
  CairnError,
  type ErrorCode,
  type ErrorSubject,
  errorCode,
  errorCodeHeader,
  errorReasonHeader,
  isError,
  unfinishedUploadsHeader,
} from '../../base/errors.js';
import type { Logger } from '../../base/monitoring/logger.js';

/** Longest error message sent to a caller. Longer ones are elided in the middle. */
export const errorMessageCharactersMax = 1024;

/** The error names of the LumeoFS protocols (REST and LMOF), by number. */
export const lumeoNames = {
  1001: 'INVALID_PARAMETER',
  1002: 'FILE_NOT_FOUND',
  1003: 'FILE_ALREADY_EXISTS',
  1004: 'CHUNK_NOT_FOUND',
  1005: 'NODE_NOT_FOUND',
  2001: 'NO_AVAILABLE_NODE',
  2002: 'INSUFFICIENT_REPLICAS',
  2003: 'REPLICATION_FAILED',
  3001: 'NETWORK_ERROR',
  3002: 'TIMEOUT',
  3003: 'CONNECTION_REFUSED',
  4001: 'INTERNAL_ERROR',
  4002: 'RAFT_ERROR',
  4003: 'STORAGE_ERROR',
  5001: 'AUTHENTICATION_FAILED',
  5002: 'PERMISSION_DENIED',
} as const;

type LumeoCode = keyof typeof lumeoNames;

interface Row {
  readonly connect: Code;
  readonly http: number;
  readonly lumeo: LumeoCode;
}

const errorTable: Record<ErrorCode, Row> = {
  invalid_argument: { connect: Code.InvalidArgument, http: 400, lumeo: 1001 },
  not_found: { connect: Code.NotFound, http: 404, lumeo: 1001 },
  already_exists: { connect: Code.AlreadyExists, http: 409, lumeo: 1003 },
  out_of_range: { connect: Code.OutOfRange, http: 416, lumeo: 1001 },
  digest_mismatch: { connect: Code.InvalidArgument, http: 400, lumeo: 1001 },
  failed_precondition: { connect: Code.FailedPrecondition, http: 412, lumeo: 1001 },
  no_node: { connect: Code.Unavailable, http: 503, lumeo: 2001 },
  too_few_replicas: { connect: Code.Unavailable, http: 503, lumeo: 2002 },
  replication_failed: { connect: Code.Unavailable, http: 503, lumeo: 2003 },
  timeout: { connect: Code.DeadlineExceeded, http: 504, lumeo: 3002 },
  unavailable: { connect: Code.Unavailable, http: 503, lumeo: 3001 },
  canceled: { connect: Code.Canceled, http: 499, lumeo: 3001 },
  unimplemented: { connect: Code.Unimplemented, http: 501, lumeo: 1001 },
  conflict: { connect: Code.Aborted, http: 409, lumeo: 3001 },
  corrupt: { connect: Code.DataLoss, http: 500, lumeo: 4003 },
  storage: { connect: Code.Internal, http: 500, lumeo: 4003 },
  no_space: { connect: Code.ResourceExhausted, http: 507, lumeo: 4003 },
  too_large: { connect: Code.ResourceExhausted, http: 413, lumeo: 1001 },
  overloaded: { connect: Code.ResourceExhausted, http: 429, lumeo: 3001 },
  unauthenticated: { connect: Code.Unauthenticated, http: 401, lumeo: 5001 },
  permission_denied: { connect: Code.PermissionDenied, http: 403, lumeo: 5002 },
  internal: { connect: Code.Internal, http: 500, lumeo: 4001 },
};

/** The LumeoFS code for `not_found`, by the kind of object. Other kinds get INVALID_PARAMETER. */
const notFoundTable: Partial<Record<ErrorSubject['kind'], LumeoCode>> = {
  file: 1002,
  upload: 1002,
  chunk: 1004,
  node: 1005,
};

/** The LumeoFS code for a Raft group without a leader. */
const leaderless: LumeoCode = 4002;

/** Replaces messages that clients must not see. */
export const internalMessage = 'internal error';

export interface ErrorContext {
  readonly logger: Logger;
  /** `package.Service/Method`. */
  readonly method: string;
  readonly callId: string;
  /** The zako Transport service reports a range outside the blob as InvalidArgument. */
  readonly outOfRange: Code.InvalidArgument | Code.OutOfRange;
}

export function httpStatus(code: ErrorCode): number {
  return errorTable[code].http;
}

/** Whether the server is at fault, not the client. The causes of such errors are logged. */
export function isServerFault(code: ErrorCode): boolean {
  return httpStatus(code) === 500;
}

/**
 * Translates an error for the wire, and logs it if the server is at fault. A ConnectError comes from the transport and
 * keeps its code. If the RPC status is less specific than Cairn's code, a header carries the code.
 */
export function toConnectError(error: unknown, context: ErrorContext): ConnectError {
  if (error instanceof ConnectError) {
    const message = shortened(error.rawMessage);
    return message === error.rawMessage ? error : new ConnectError(message, error.code, error.metadata);
  }
  const code = errorCode(error);
  if (isServerFault(code)) {
    context.logger.error({ err: error, code, method: context.method, call: context.callId }, 'call failed');
  }
  return asConnectError(error, context.outOfRange);
}

/** Translates an error for the wire without logging it. */
export function asConnectError(error: unknown, outOfRange: ErrorContext['outOfRange'] = Code.OutOfRange): ConnectError {
  const code = errorCode(error);
  const connect = code === 'out_of_range' ? outOfRange : errorTable[code].connect;
  const isExact = codeToString(connect) === code;
  const headers = reasonHeaders(error);
  return new ConnectError(publicMessage(error), connect, isExact ? headers : { [errorCodeHeader]: code, ...headers });
}

/** The headers or trailers that tell a client more than the code does. */
export function reasonHeaders(error: unknown): Record<string, string> {
  if (!(error instanceof CairnError)) return {};
  const [{ reason }, uploadIds] = [error, error.subject?.uploadIds?.join(',')];
  return { ...(reason && { [errorReasonHeader]: reason }), ...(uploadIds && { [unfinishedUploadsHeader]: uploadIds }) };
}

/** The messages of these codes usually name a file or an object. Such names appear only in the log. */
const storageMessages: Partial<Record<ErrorCode, string>> = {
  corrupt: 'stored data is damaged',
  storage: "the server's storage failed",
};

const diskMessages: Partial<Record<ErrorCode, string>> = {
  no_space: "the server's disk is full",
  overloaded: 'the server has too many files open',
};

/** The message of an error in a form that is safe to send to clients. */
export function publicMessage(error: unknown): string {
  if (!(error instanceof CairnError) || error.code === 'internal') return internalMessage;
  if (error.publicMessage !== undefined) return shortened(error.publicMessage);
  if (error.reason === 'disk_failed') return diskMessages[error.code] ?? 'disk I/O failed on the server';
  return storageMessages[error.code] ?? shortened(error.message);
}

/** Truncates a message, which may quote long input, and replaces unpaired surrogates, which no protocol can encode. */
export function shortened(text: string): string {
  const half = errorMessageCharactersMax / 2;
  const short = text.length <= 2 * half ? text : `${text.slice(0, half - 1)}…${text.slice(-half)}`;
  return short.toWellFormed();
}

/** The error format of the LumeoFS protocols. */
export interface LumeoError {
  readonly code: LumeoCode;
  readonly message: string;
  readonly error: (typeof lumeoNames)[LumeoCode];
  /** The id of the affected object, and a timestamp. */
  readonly details: Readonly<Record<string, string>>;
}

/** `now` is in Unix milliseconds. Logging is left to the caller. */
export function toLumeoError(error: unknown, now: number): LumeoError {
  const code = errorCode(error);
  const subject = error instanceof CairnError ? error.subject : undefined;
  const missing = code === 'not_found' && subject !== undefined ? notFoundTable[subject.kind] : undefined;
  const number = missing ?? (subject?.kind === 'leader' ? leaderless : errorTable[code].lumeo);
  const about = subject && {
    [subject.kind === 'parameter' ? 'parameter' : `${subject.kind}_id`]: shortened(subject.id),
  };
  const absent = subject?.version === undefined ? subject?.kind : `version ${subject.version}`;
  return {
    code: number,
    message: missing === undefined ? publicMessage(error) : `${absent} not found`,
    error: lumeoNames[number],
    details: { ...(subject?.kind !== 'leader' && about), timestamp: formatTime(now) },
  };
}

/** `publicMessage`, with the code and call of the system error that caused the failure. Neither reveals a path. */
export function publicMessageWithCause(error: unknown): string {
  const seen = new Set<Error>();
  for (let cause = error; isError(cause) && !seen.has(cause); cause = cause.cause) {
    seen.add(cause);
    const { code, syscall } = cause as NodeJS.ErrnoException;
    // Node appends the program's path to the call `spawn`.
    if (code && syscall) return `${publicMessage(error)} (${code}, ${syscall.split(' ')[0]})`;
  }
  return publicMessage(error);
}

/** For a path without a route, unless the server can say more. */
export const noRouteMessage = 'not found';
