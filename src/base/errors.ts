// The one error class. Every failure that a caller can meet has a code from this closed list; messages may change.
// Nothing here knows of transports: the faces translate codes in `api/error-map.ts`, and clients translate them back.

export const errorCodes = [
  'invalid_argument',
  'not_found',
  'already_exists',
  'out_of_range',
  'digest_mismatch',
  'failed_precondition',
  'no_node',
  'too_few_replicas',
  'replication_failed',
  'timeout',
  'unavailable',
  'canceled',
  'unimplemented',
  'conflict',
  'corrupt',
  'storage',
  'no_space',
  'too_large',
  'overloaded',
  'unauthenticated',
  'permission_denied',
  'internal',
] as const;

export type ErrorCode = (typeof errorCodes)[number];

/** The header or trailer that carries the code, since several codes share one status of the transport. */
export const errorCodeHeader = 'cairn-error';

/** What an error is about: the thing that is missing, exists already, or was named wrongly. */
export interface ErrorSubject {
  readonly kind: 'file' | 'upload' | 'chunk' | 'node' | 'parameter' | 'leader';
  /** Its name, as the caller knows it; empty for a leader, which is unknown. */
  readonly id: string;
  /** The version that is missing, if it is not the file as a whole. */
  readonly version?: number | undefined;
}

export class CairnError extends Error {
  override readonly name = 'CairnError';
  readonly subject: ErrorSubject | undefined;
  /** What remote callers read instead of a message that names places behind the server. */
  declare readonly publicMessage?: string;

  constructor(
    readonly code: ErrorCode,
    message: string,
    { subject, ...options }: { readonly cause?: unknown; readonly subject?: ErrorSubject | undefined } = {},
  ) {
    super(message, options);
    this.subject = subject;
  }
}

/** The code of a `CairnError`; `internal` for any other error, which was not meant for callers. */
export function errorCode(error: unknown): ErrorCode {
  return error instanceof CairnError ? error.code : 'internal';
}

/** Throws when something that the code itself guarantees does not hold. */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new Error(`assertion failed: ${message}`);
}
