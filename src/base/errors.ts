// The single error class. Every error that a caller can see has a code from this closed list. Codes and reasons
// are stable. Messages may change, so no code may depend on their text.
// `api/common/error-map.ts` maps codes to transport statuses, and clients map them back.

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
  /** Data is lost, failed its checksum or hash verification, or could not be decoded. */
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

/** Distinguishes failures that share a code, where a caller must react differently. */
export const errorReasons = [
  /** A file, tree or other name references content that the server does not have. */
  'content_lost',
  /** The version of the tree is incomplete, and its sync could not store this path. HTTP responds with 410. */
  'not_stored',
  /** The version of a tree that a number or a date refers to was removed. HTTP responds with 410. */
  'version_removed',
  /** The tree's name was deleted with all its versions. If it is in use again, the number is from before that. HTTP responds with 410. */
  'tree_deleted',
  /** A new version of a tree would lack more entries than its writer has allowed. */
  'too_many_removed',
  /** A new version of a tree would drop changes that its writer has not seen. */
  'unseen_changes',
  /** A new version of a tree would empty or halve the name, or the folder that it replaces. */
  'shrinks',
  /** A sync would publish an entry that was excluded, or drop one only because an unchanged `.cairnignore` lists it. */
  'excluded_entry',
  /** The server's file system failed or refused an operation. */
  'disk_failed',
  /** The server's object store refused a request. */
  'bucket_refused',
  /** The disk or the cache has no space for the first edit of a blob, which takes as much as a whole upload. */
  'first_edit',
  /** The write would exceed the quota of a namespace. */
  'over_quota',
  /** The name exists, and its namespace is write-once. */
  'write_once',
  /** A tier cannot reach its upstream. */
  'upstream_away',
  /** A tier's upstream failed the request, refuses the tier, or cannot check the caller's credentials. */
  'upstream_failed',
  /** A tier needs valid credentials of its upstream. It issues none itself. */
  'upstream_credentials',
  /** The request comes from a web page whose origin the server does not allow. */
  'origin_refused',
  /** The caller may read only public namespaces, and they do not allow this read by digest. */
  'not_public',
  /** A call between nodes reached another node than its recipient. */
  'wrong_node',
  /** The server cannot check the caller's credentials at present, and has not started the call. Any call may be sent again. */
  'not_started',
  /** The server's release may ignore a restriction of the call, which was not sent. The client sets this reason. */
  'old_server',
] as const;

export type ErrorReason = (typeof errorReasons)[number];

/** The header or trailer that carries the reason. */
export const errorReasonHeader = 'cairn-error-reason';

/** The header or trailer that carries the `uploadIds` of the subject, separated by commas. */
export const unfinishedUploadsHeader = 'cairn-unfinished-uploads';

/** The resource that an error refers to: the one that is missing, already exists, is invalid or is refused. */
export interface ErrorSubject {
  readonly kind: 'file' | 'upload' | 'chunk' | 'node' | 'parameter' | 'argument' | 'leader' | 'account' | 'namespace';
  /** The name by which the caller knows it. Empty for `leader`, where the error is that none is known. */
  readonly id: string;
  /** Set if only this version of the file is missing. */
  readonly version?: number | undefined;
  /** For a namespace whose quota has refused an upload: the unfinished uploads in it that the caller may abort. */
  readonly uploadIds?: readonly string[] | undefined;
  /** What a refused account presented, and its CI run. Only the server's audit log gets these. */
  readonly credential?: string | undefined;
  readonly run?: string | undefined;
}

/** The settings of a server that limit the size of an upload. */
export type ServerLimit = 'max_blob_size' | 'cache_size';

interface ErrorDetails {
  readonly cause?: unknown;
  readonly subject?: ErrorSubject | undefined;
  readonly reason?: ErrorReason | undefined;
  readonly publicMessage?: string | undefined;
  readonly limit?: ServerLimit | undefined;
}

export class CairnError extends Error {
  override readonly name = 'CairnError';
  readonly subject: ErrorSubject | undefined;
  declare readonly reason?: ErrorReason;
  /**
   * Sent to remote callers in place of a message that may reveal backend addresses or paths. Without it, they get a
   * fixed text for `corrupt`, `storage` and the reason `disk_failed`.
   */
  declare readonly publicMessage?: string;
  /** The setting that has refused an upload. Remote callers do not get it. */
  declare readonly limit?: ServerLimit;

  constructor(
    readonly code: ErrorCode,
    message: string,
    { subject, reason, publicMessage, limit, ...options }: ErrorDetails = {},
  ) {
    super(message, options);
    this.subject = subject;
    if (reason !== undefined) this.reason = reason;
    if (limit !== undefined) this.limit = limit;
    // Not enumerable, so that a printed error shows one message.
    if (publicMessage !== undefined) Object.defineProperty(this, 'publicMessage', { value: publicMessage });
  }
}

/** A `corrupt` error whose message remote callers may see, because it has no path of the server. */
export function damagedContent(message: string, details?: ErrorDetails): CairnError {
  return new CairnError('corrupt', message, { publicMessage: message, ...details });
}

/** The error for missing content that something references. `not_found` would say that it was never written. */
export function lostContent(message: string, details?: ErrorDetails): CairnError {
  return damagedContent(message, { reason: 'content_lost', ...details });
}

/** Rethrows the error of a read of referenced content, as `lostContent` if it is `not_found`. `what` names the content. */
export function rethrowAsLost(cause: unknown, what: string): never {
  if (errorCode(cause) !== 'not_found') throw cause;
  throw lostContent(`the content of ${what} is lost: ${(cause as Error).message}`, { cause });
}

/** Rethrows an error without the digests that it names, for a caller that may not read their content. Its cause keeps them. */
export function rethrowWithoutDigests(cause: unknown): never {
  const redact = (text: string) => text.replace(/\b(?:blake3:|sha256:|c_)?[0-9a-f]{64}\b/g, '(digest withheld)');
  if (!(cause instanceof CairnError) || redact(cause.message) === cause.message) throw cause;
  const { code, message, subject, reason, publicMessage } = cause;
  throw new CairnError(code, redact(message), {
    cause,
    reason,
    subject: subject?.kind === 'chunk' ? undefined : subject,
    publicMessage: publicMessage && redact(publicMessage),
  });
}

/** The error for a write that the quota of `namespace` refuses. */
export function quotaRefusal(namespace: string, message: string, details?: ErrorDetails): CairnError {
  const subject = { kind: 'namespace', id: namespace } as const;
  return new CairnError('no_space', message, { subject, reason: 'over_quota', ...details });
}

/** The same failure with another message. */
export function withMessage(cause: unknown, message: string): CairnError {
  return new CairnError(errorCode(cause), message, { cause, reason: errorReason(cause) });
}

/** Also true for an error from another realm. In a test runner's sandbox, Node's own errors are such errors. */
export function isError(value: unknown): value is Error {
  return value instanceof Error || Error.isError(value);
}

export function errorReason(error: unknown): ErrorReason | undefined {
  return error instanceof CairnError ? error.reason : undefined;
}

/** Whether a reference to a named tree has failed because its version no longer exists. */
export function isRemovedTree(error: unknown): boolean {
  const reason = errorReason(error);
  return reason === 'version_removed' || reason === 'tree_deleted';
}

/** Returns the code of a `CairnError`, and `internal` for any other error. */
export function errorCode(error: unknown): ErrorCode {
  return error instanceof CairnError ? error.code : 'internal';
}

/** Lets a simulator see the failed assertions that a background task or a retry would hide. */
export const assertionListeners: Set<(error: Error) => void> = new Set();

/** Throws if an invariant is violated. For programming errors only. */
export function assert(condition: boolean, message: string): asserts condition {
  if (condition) return;
  const error = new Error(`assertion failed: ${message}`);
  for (const listener of assertionListeners) listener(error);
  throw error;
}
