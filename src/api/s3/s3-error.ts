// Errors in S3's form. Tools take a 404 for a missing key or an empty folder, and Zarr reads those as zeros. So only an `S3Error`
// and a missing upload can have that status.

import { CairnError, type ErrorCode, errorReason } from '../../base/errors.js';
import { httpStatus } from '../common/error-map.js';
import type { DescribeError } from '../http/response.js';
import { element, xmlDocument, xmlHeaders } from './xml.js';

/** The status and Cairn's own code of each error that this gateway raises. S3 has all but `VersionGone`. */
const s3Codes = {
  AccessDenied: [403, 'unauthenticated'],
  AuthorizationHeaderMalformed: [400, 'unauthenticated'],
  InvalidAccessKeyId: [403, 'unauthenticated'],
  RequestTimeTooSkewed: [403, 'unauthenticated'],
  SignatureDoesNotMatch: [403, 'unauthenticated'],
  BadDigest: [400, 'digest_mismatch'],
  XAmzContentSHA256Mismatch: [400, 'digest_mismatch'],
  EntityTooSmall: [400, 'invalid_argument'],
  IncompleteBody: [400, 'invalid_argument'],
  InvalidChunkSizeError: [400, 'invalid_argument'],
  InvalidDigest: [400, 'invalid_argument'],
  InvalidPart: [400, 'invalid_argument'],
  InvalidPartOrder: [400, 'invalid_argument'],
  InvalidRequest: [400, 'invalid_argument'],
  MalformedTrailerError: [400, 'invalid_argument'],
  MalformedXML: [400, 'invalid_argument'],
  MetadataTooLarge: [400, 'invalid_argument'],
  MissingContentLength: [411, 'invalid_argument'],
  InvalidPartNumber: [416, 'out_of_range'],
  InvalidRange: [416, 'out_of_range'],
  MethodNotAllowed: [405, 'unimplemented'],
  NoSuchBucket: [404, 'not_found'],
  NoSuchKey: [404, 'not_found'],
  NoSuchVersion: [404, 'not_found'],
  VersionGone: [410, 'not_found'],
} as const;

export class S3Error extends CairnError {
  constructor(
    readonly s3Code: keyof typeof s3Codes,
    message: string,
    /** Further elements of the response. */
    readonly fields: Readonly<Record<string, string | number>> = {},
  ) {
    super(s3Codes[s3Code][1], message);
  }
}

const ofCairnCodes: Partial<Record<ErrorCode, readonly [code: string, status: number]>> = {
  invalid_argument: ['InvalidArgument', 400],
  unauthenticated: ['AccessDenied', 403],
  permission_denied: ['AccessDenied', 403],
  failed_precondition: ['PreconditionFailed', 412],
  // In a write-once namespace.
  already_exists: ['AccessDenied', 403],
  digest_mismatch: ['BadDigest', 400],
  too_large: ['EntityTooLarge', 400],
  no_space: ['InsufficientStorage', 507],
  // A race with another request or with GC, which a retry settles.
  conflict: ['SlowDown', 503],
  unimplemented: ['NotImplemented', 501],
  overloaded: ['SlowDown', 503],
};

function s3CodeOf(code: ErrorCode, error: unknown): readonly [code: string, status: number] {
  if (error instanceof S3Error) return [error.s3Code, s3Codes[error.s3Code][0]];
  if (code === 'unauthenticated' && error instanceof CairnError && error.subject) return ['InvalidAccessKeyId', 403];
  if (errorReason(error) === 'not_stored') return ['NotStored', 410];
  const subject = error instanceof CairnError ? error.subject?.kind : undefined;
  if (code === 'not_found' && subject === 'upload') return ['NoSuchUpload', 404];
  // Clients would retry a 507 in vain.
  if (code === 'no_space' && subject === 'namespace') return ['QuotaExceeded', 403];
  const isOutage = httpStatus(code) === 503 || code === 'timeout';
  return ofCairnCodes[code] ?? (isOutage ? ['ServiceUnavailable', 503] : ['InternalError', 500]);
}

export function errorElements(code: ErrorCode, message: string, error: unknown): string {
  const fields = Object.entries(error instanceof S3Error ? error.fields : {}).map((field) => element(...field));
  return element('Code', s3CodeOf(code, error)[0]) + element('Message', message) + fields.join('');
}

export const describeS3Error: DescribeError = (code, message, error) => {
  const body = xmlDocument('Error', errorElements(code, message, error), '');
  return { status: s3CodeOf(code, error)[1], headers: xmlHeaders, body };
};
