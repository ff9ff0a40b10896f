// What a failed call means to the caller: the one table from gRPC status codes back to Cairn's. Several of
// Cairn's codes share a status on the wire; the server then names the one it means in a header. Where it does
// not, as in the items of a batch, the table gives the most common one, and callers that know better replace it.

import { CairnError, type ErrorCode, errorCodes } from '../../base/errors.js';

/** By gRPC status number; none for success. */
const codeOf: readonly (ErrorCode | undefined)[] = [
  undefined,
  'canceled',
  // Unknown.
  'internal',
  'invalid_argument',
  'timeout',
  'not_found',
  'already_exists',
  'permission_denied',
  // Resource exhausted.
  'no_space',
  'failed_precondition',
  // Aborted.
  'conflict',
  'out_of_range',
  'unimplemented',
  'internal',
  'unavailable',
  // Data loss.
  'corrupt',
  'unauthenticated',
];

/** The code of one item of a batch, which carries a gRPC status number. */
export function codeOfStatus(status: number): ErrorCode {
  return codeOf[status] ?? 'internal';
}

/** The code of a call that ended with this status, and with `named` in the header for Cairn's code. */
export function codeOfCall(status: number, named: unknown): ErrorCode {
  return errorCodes.find((code) => code === named) ?? codeOfStatus(status);
}

/** Connect's names for codes that have other names here. */
const connectNames: Readonly<Record<string, ErrorCode>> = {
  unknown: 'internal',
  deadline_exceeded: 'timeout',
  resource_exhausted: 'no_space',
  aborted: 'conflict',
  data_loss: 'corrupt',
};

/** The code that an answer in JSON names, in our words or Connect's. */
export function codeOfName(name: string): ErrorCode {
  return (
    errorCodes.find((code) => code === name) ?? (Object.hasOwn(connectNames, name) ? connectNames[name]! : 'internal')
  );
}

/** The code for an answer that does not come from a gRPC server, but perhaps from something on the way to it. */
export function codeOfHttpStatus(status: number): ErrorCode {
  if (status === 401) return 'unauthenticated';
  if (status === 403) return 'permission_denied';
  return status === 404 ? 'unimplemented' : 'unavailable';
}

/** Turns whatever a call threw into a `CairnError`; `canceled` if the caller's signal ended the call. */
export function toCairnError(error: unknown, signal?: AbortSignal): CairnError {
  if (signal?.aborted) return new CairnError('canceled', 'canceled', { cause: error });
  return error instanceof CairnError ? error : new CairnError('internal', String(error), { cause: error });
}

/** Whether asking again, on a new connection or another node of the cluster, might succeed. */
export function isBrokenConnection({ code }: CairnError): boolean {
  return code === 'unavailable' || code === 'timeout' || code === 'replication_failed' || code === 'too_few_replicas';
}

/** The error for what the caller's own source of bytes threw: `failed_precondition`, unless it is a `CairnError` already. */
export function sourceError(error: unknown): CairnError {
  if (error instanceof CairnError) return error;
  const reason = error instanceof Error ? error.message : String(error);
  return new CairnError('failed_precondition', `the source failed: ${reason}`, { cause: error });
}
