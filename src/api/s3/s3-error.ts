// Errors in S3's form. Tools take a 404 for a missing key or an empty folder, and Zarr reads those as zeros. So only an `S3Error`
// can have that status.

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
  ) {
    super(s3Codes[s3Code][1], message);
  }
}

const ofCairnCodes: Partial<Record<ErrorCode, readonly [code: string, status: number]>> = {
  invalid_argument: ['InvalidArgument', 400],
  unauthenticated: ['AccessDenied', 403],
  permission_denied: ['AccessDenied', 403],
  failed_precondition: ['PreconditionFailed', 412],
  out_of_range: ['InvalidRange', 416],
  unimplemented: ['NotImplemented', 501],
  overloaded: ['SlowDown', 503],
};

function s3CodeOf(code: ErrorCode, error: unknown): readonly [code: string, status: number] {
  if (error instanceof S3Error) return [error.s3Code, s3Codes[error.s3Code][0]];
  if (code === 'unauthenticated' && error instanceof CairnError && error.subject) return ['InvalidAccessKeyId', 403];
  if (errorReason(error) === 'not_stored') return ['NotStored', 410];
  const isOutage = httpStatus(code) === 503 || code === 'timeout';
  return ofCairnCodes[code] ?? (isOutage ? ['ServiceUnavailable', 503] : ['InternalError', 500]);
}

export const describeS3Error: DescribeError = (code, message, error) => {
  const [s3Code, status] = s3CodeOf(code, error);
  const body = xmlDocument('Error', element('Code', s3Code) + element('Message', message), '');
  return { status, headers: xmlHeaders, body };
};
