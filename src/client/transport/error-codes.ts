// Maps gRPC statuses back to Cairn's error codes. Several codes share a status, so the server also sends the exact code
// in a header. Without it, as for batch items, the table gives the most common code, which callers may refine.

import { CairnError, type ErrorCode, errorCodes, isError } from '../../base/errors.js';

/** Errors that end any bulk transfer, because its other items would fail too. */
export const fatalTransferCodes: readonly ErrorCode[] = [
  'canceled',
  'unavailable',
  'timeout',
  'unauthenticated',
  'permission_denied',
  'no_space',
];

/** Errors of a write for which a cluster has too few working nodes. */
export const replicationCodes: readonly ErrorCode[] = ['no_node', 'too_few_replicas', 'replication_failed'];

/** Indexed by gRPC status number. 0 (OK) has no code. */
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

/** Returns a call's error code. `named`, the value of Cairn's error code header, takes precedence. */
export function codeOfCall(status: number, named: unknown): ErrorCode {
  return errorCodes.find((code) => code === named) ?? codeOfStatus(status);
}

/** Connect's code names that differ from Cairn's. */
const connectNames: Readonly<Record<string, ErrorCode>> = {
  unknown: 'internal',
  deadline_exceeded: 'timeout',
  resource_exhausted: 'no_space',
  aborted: 'conflict',
  data_loss: 'corrupt',
};

/** Parses the error code of a JSON response, which may use Cairn's or Connect's names. */
export function codeOfName(name: string): ErrorCode {
  return (
    errorCodes.find((code) => code === name) ?? (Object.hasOwn(connectNames, name) ? connectNames[name]! : 'internal')
  );
}

/** Returns the code for a non-gRPC response, such as a proxy's error page. */
export function codeOfHttpStatus(status: number): ErrorCode {
  if (status === 401) return 'unauthenticated';
  if (status === 403) return 'permission_denied';
  return status === 404 ? 'unimplemented' : 'unavailable';
}

/** Converts any thrown value to a `CairnError`. The code is `canceled` if the caller's signal aborted. */
export function toCairnError(error: unknown, signal?: AbortSignal): CairnError {
  if (signal?.aborted) return new CairnError('canceled', 'canceled', { cause: error });
  return error instanceof CairnError ? error : new CairnError('internal', String(error), { cause: error });
}

/** True if a retry on a new connection or another node might succeed. */
export function isBrokenConnection({ code }: CairnError): boolean {
  return code === 'unavailable' || code === 'timeout' || code === 'replication_failed' || code === 'too_few_replicas';
}

/** Wraps an error from the caller's content source as `failed_precondition`, unless it is already a `CairnError`. */
export function sourceError(error: unknown): CairnError {
  if (error instanceof CairnError) return error;
  const reason = isError(error) ? error.message : String(error);
  return new CairnError('failed_precondition', `the source failed: ${reason}`, { cause: error });
}

/** Passes on the caller's data, and wraps a failure to read it with `sourceError`. */
export async function* failingAsSource(source: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  try {
    yield* source;
  } catch (error) {
    throw sourceError(error);
  }
}
