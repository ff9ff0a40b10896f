// Maps file API errors to `CairnError`s by HTTP status, and by error number where several codes share a status.

import {
  type CairnError,
  type ErrorCode,
  type ErrorSubject,
  errorCodeHeader,
  errorReasonHeader,
} from '../../base/errors.js';
import type { Address } from '../transport/address.js';
import { foreignResponse } from '../transport/connection-failure.js';
import { codeOfName } from '../transport/error-codes.js';
import { remoteError } from '../transport/remote-error.js';

export interface ErrorBody {
  readonly code: number;
  readonly message: string;
  readonly details?: Readonly<Record<string, string>>;
}

const codes: Readonly<Record<number, ErrorCode>> = {
  400: 'invalid_argument',
  401: 'unauthenticated',
  403: 'permission_denied',
  404: 'not_found',
  405: 'unimplemented',
  409: 'conflict',
  412: 'failed_precondition',
  413: 'too_large',
  416: 'out_of_range',
  429: 'overloaded',
  499: 'canceled',
  500: 'internal',
  501: 'unimplemented',
  502: 'unavailable',
  503: 'unavailable',
  504: 'timeout',
  507: 'no_space',
};

/** Cases in which the error number is more specific than the status. */
const codesByNumber: Readonly<Record<string, ErrorCode>> = {
  '409 1003': 'already_exists',
  '500 4003': 'storage',
  '503 2001': 'no_node',
};

/** Batch items have no status. Each error number maps to the most common code that uses it. */
const codesOfItems: Readonly<Record<number, ErrorCode>> = {
  1001: 'invalid_argument',
  1002: 'not_found',
  1003: 'already_exists',
  1004: 'not_found',
  1005: 'not_found',
  2001: 'no_node',
  3001: 'unavailable',
  3002: 'timeout',
  4002: 'unavailable',
  4003: 'storage',
  5001: 'unauthenticated',
  5002: 'permission_denied',
};

export function errorOfItem({ code, message, details }: ErrorBody): CairnError {
  return remoteError(codesOfItems[code] ?? 'internal', message, undefined, subjectOf(details));
}

/** Builds the error for a response. The code in its headers can be more specific than the body. */
export function responseError(
  status: number,
  text: string,
  address: Address,
  header?: (name: string) => unknown,
): CairnError {
  const body = parse(text);
  const reason = header?.(errorReasonHeader);
  if (typeof body?.code === 'string') {
    return remoteError(codeOfName(String(header?.(errorCodeHeader) ?? body.code)), body.message, reason);
  }
  const code = codesByNumber[`${status} ${body?.code}`] ?? codes[status] ?? 'internal';
  return remoteError(
    code,
    body?.message ?? foreignResponse(status, address, header?.('location')),
    reason,
    subjectOf(body?.details),
  );
}

/** Outside the file API, error codes are strings. */
type AnyErrorBody = ErrorBody | (Omit<ErrorBody, 'code'> & { readonly code: string });

function parse(text: string): AnyErrorBody | undefined {
  try {
    const body = JSON.parse(text) as AnyErrorBody;
    return typeof body.message === 'string' ? body : undefined;
  } catch {
    // An intermediary responded in its own format.
    return undefined;
  }
}

function subjectOf(details: ErrorBody['details']): ErrorSubject | undefined {
  for (const kind of ['file', 'upload', 'chunk', 'node'] as const) {
    const id = details?.[`${kind}_id`];
    if (id !== undefined) return { kind, id };
  }
  const parameter = details?.parameter;
  return parameter === undefined ? undefined : { kind: 'parameter', id: parameter };
}
