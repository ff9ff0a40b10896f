// Turns errors of the file API back into ours: by the status and, where several codes share a status, by the error number.

import { CairnError, type ErrorCode, type ErrorSubject } from '../../base/errors.js';
import type { Address } from '../transport/address.js';
import { foreignResponse } from '../transport/connection-failure.js';
import { codeOfName } from '../transport/error-codes.js';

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

/** Where the number says more than the status. */
const codesByNumber: Readonly<Record<string, ErrorCode>> = {
  '409 1003': 'already_exists',
  '500 4003': 'storage',
  '503 2001': 'no_node',
};

/** By number, for items that have no status: the most common code of those that share the number. */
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

/** The error of one item of a batch. */
export function errorOfItem({ code, message, details }: ErrorBody): CairnError {
  return new CairnError(codesOfItems[code] ?? 'internal', message, { subject: subjectOf(details) });
}

/** The error for an answer with this status and body. `named` is the code from a header, which may say more than the body. */
export function answeredError(status: number, text: string, address: Address, named?: string | null): CairnError {
  const body = parse(text);
  if (typeof body?.code === 'string') return new CairnError(codeOfName(named ?? body.code), body.message);
  const code = codesByNumber[`${status} ${body?.code}`] ?? codes[status] ?? 'internal';
  return new CairnError(code, body?.message ?? foreignResponse(status, address), { subject: subjectOf(body?.details) });
}

/** Outside the file API, codes are words. */
type AnyErrorBody = ErrorBody | (Omit<ErrorBody, 'code'> & { readonly code: string });

function parse(text: string): AnyErrorBody | undefined {
  try {
    const body = JSON.parse(text) as AnyErrorBody;
    return typeof body.message === 'string' ? body : undefined;
  } catch {
    // Something on the way has answered in a format of its own.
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
