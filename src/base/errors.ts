// The single error class. Every error that a caller can see has a code from this closed list. Codes are stable;
// messages may change. `api/common/error-map.ts` maps codes to transport statuses, and clients map them back.

export const errorCodes = [
  /** The request is malformed, or a parameter has an invalid value. */
  'invalid_argument',
  /** The requested blob, file, version or other resource does not exist. */
  'not_found',
  /** The name or key to be created is already in use. */
  'already_exists',
  /** The requested range, offset or revision is outside what is available. */
  'out_of_range',
  /** The bytes do not match the hash or size that was declared for them. */
  'digest_mismatch',
  /** The current state does not allow the request, such as deleting a blob that is still referenced. */
  'failed_precondition',
  /** No node can accept the write, for example because all are in maintenance. */
  'no_node',
  /** Fewer replicas are available than a quorum, or than the caller requested. */
  'too_few_replicas',
  /** The write was attempted, but failed on too many replicas. */
  'replication_failed',
  /** A deadline expired or a transfer stalled. A write may still have taken effect. */
  'timeout',
  /** The server, or a service that it depends on, is unreachable or not ready. Usually transient. */
  'unavailable',
  /** The caller canceled the request or disconnected. */
  'canceled',
  /** The server does not support this method or feature. */
  'unimplemented',
  /** The request conflicted with a concurrent change. */
  'conflict',
  /** Data failed its checksum or hash verification, or could not be decoded. */
  'corrupt',
  /** The disk or the object store reported an I/O error. */
  'storage',
  /** The disk is full, or the store has reached its size limit. */
  'no_space',
  /** A request, message or blob exceeds a size limit. */
  'too_large',
  /** A queue, memory budget or rate limit is exhausted. Retry with backoff. */
  'overloaded',
  /** Credentials are missing, invalid or expired. */
  'unauthenticated',
  /** The caller is not allowed to perform this operation. */
  'permission_denied',
  /** An unexpected error in the server. Its log has the cause. */
  'internal',
] as const;

export type ErrorCode = (typeof errorCodes)[number];

/** The header or trailer that carries the code, since several codes map to the same transport status. */
export const errorCodeHeader = 'cairn-error';

/** The resource that an error refers to: the one that is missing, already exists, is invalid or is refused. */
export interface ErrorSubject {
  readonly kind: 'file' | 'upload' | 'chunk' | 'node' | 'parameter' | 'leader' | 'account' | 'namespace';
  /** The name by which the caller knows it. Empty for `leader`, where the error is that none is known. */
  readonly id: string;
  /** Set if only this version of the file is missing. */
  readonly version?: number | undefined;
}

export class CairnError extends Error {
  override readonly name = 'CairnError';
  readonly subject: ErrorSubject | undefined;
  /** Sent to remote callers in place of a message that would reveal backend addresses or paths. */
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

/** Returns the code of a `CairnError`, and `internal` for any other error. */
export function errorCode(error: unknown): ErrorCode {
  return error instanceof CairnError ? error.code : 'internal';
}

/** Throws if an invariant is violated. For programming errors only. */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new Error(`assertion failed: ${message}`);
}
