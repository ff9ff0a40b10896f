// S3 error responses: parses them, classifies them as transient or permanent, and turns them into errors.

import { CairnError, type ErrorCode } from '../../../base/errors.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import { FailedAttempt } from './attempts.js';
import type { S3Response } from './exchange.js';
import { childrenNamed, parseXml, textOf, type XmlElement } from './xml.js';

export interface Refusal {
  readonly status: number;
  /** The S3 error code, such as `NoSuchKey`; empty if there is none. */
  readonly reason: string;
  readonly message: string;
  /** The bucket's region, if the response names it. */
  readonly region: string | undefined;
}

/** A permanent error, which a retry will not fix. */
export class RefusedCall extends CairnError {
  constructor(
    readonly refusal: Refusal,
    message: string,
  ) {
    super(codes[refusal.status] ?? 'storage', message, {
      reason: 'bucket_refused',
      publicMessage: `the server's bucket refused a request: ${describeRefusal({ ...refusal, message: '' })}`,
    });
  }
}

/** Whether a call failed because the server refused it for this reason. */
export function isRefusal(error: unknown, reason: string): boolean {
  return error instanceof RefusedCall && error.refusal.reason === reason;
}

const codes: Readonly<Record<number, ErrorCode>> = { 501: 'unimplemented', 507: 'no_space' };

/** S3 error codes that are retried whatever their HTTP status. */
const transientCodes = new Set([
  'BadDigest',
  'ConditionalRequestConflict',
  'IDPCommunicationError',
  'IncompleteBody',
  'InternalError',
  'OperationAborted',
  'RequestTimeout',
  'ServiceUnavailable',
  'SlowDown',
  'Throttling',
  'ThrottlingException',
  'TooManyRequests',
  'XAmzContentSHA256Mismatch',
]);

/** Undefined for a successful response. Some servers send a success status early and then put an error in the body. */
export function refusalIn({ status, headers, body }: S3Response, isObject: boolean): Refusal | undefined {
  if (status < 300 && isObject) return undefined;
  const error = findError(body);
  if (status < 300 && error === undefined) return undefined;
  const region = headers['x-amz-bucket-region'] ?? (error && textOf(error, 'Region'));
  return {
    status: status < 300 ? 500 : status,
    reason: (error && textOf(error, 'Code')) ?? '',
    message: (error && textOf(error, 'Message')) ?? '',
    region: typeof region === 'string' ? region : undefined,
  };
}

/** A `FailedAttempt` for a transient error, otherwise a `RefusedCall`. */
export function refusalError(refusal: Refusal, { headers }: S3Response): FailedAttempt | RefusedCall {
  const { status, reason } = refusal;
  const isTransient =
    transientCodes.has(reason) || status === 408 || status === 429 || (status >= 500 && !(status in codes));
  const message = describeRefusal(refusal);
  if (!isTransient) return new RefusedCall(refusal, message);
  const seconds = Number(headers['retry-after']);
  return new FailedAttempt(message, { retryAfterMilliseconds: seconds > 0 ? 1000 * seconds : 0 });
}

/** One line, without the response's other fields, which may echo parts of the request. */
function describeRefusal({ status, reason, message }: Refusal): string {
  const words = `${status} ${reason}${message === '' ? '' : `: ${message}`}`;
  return words
    .replace(/[\p{Cc}\s]+/gu, ' ')
    .trim()
    .slice(0, bucketLimits.objectMessageCharactersMax);
}

function findError(body: Uint8Array): XmlElement | undefined {
  const text = new TextDecoder().decode(body);
  if (!/<([\w-]+:)?Error(Response)?[\s>]/.test(text)) return undefined;
  try {
    const root = parseXml(text);
    return root.name === 'ErrorResponse' ? childrenNamed(root, 'Error')[0] : root.name === 'Error' ? root : undefined;
  } catch {
    // Probably an HTML error page from a proxy.
    return undefined;
  }
}
