// S3's responses in the terms of the other routes.

import { CairnError, type ErrorCode, errorCodeHeader } from '../../../src/base/errors.js';
import type { S3Response } from '../protocols/s3-client.js';
import { fieldOf } from '../protocols/s3-writer.js';

/** For the errors within the response to a batch, which has the status 200. */
const codesByS3Code: Readonly<Record<string, ErrorCode>> = {
  AccessDenied: 'permission_denied',
  InsufficientStorage: 'no_space',
  NoSuchKey: 'not_found',
  NoSuchVersion: 'not_found',
  PreconditionFailed: 'failed_precondition',
  QuotaExceeded: 'no_space',
};

/** Throws the first error of a response, with Cairn's own code. */
export async function s3Ok(sending: Promise<S3Response>): Promise<S3Response> {
  const response = await sending;
  const { status, headers, text } = response;
  if (status < 300 && !/^<\?xml.*<Error>/s.test(text)) return response;
  const code = (headers[errorCodeHeader] as ErrorCode | undefined) ?? codesByS3Code[fieldOf(response, 'Code') ?? ''];
  throw new CairnError(code ?? 'internal', `${status} ${text}`);
}

/** S3's ETag for the digest of a manifest. */
export const s3Tag = (manifest: string) => `"${manifest.slice(-64)}-1"`;
