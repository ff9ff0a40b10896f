// The headers that a version has got from an S3 writer, and that S3 returns with it: user metadata and content headers.
// A single Put also has `etag`, the MD5 of its content. So that goes wherever the others go: through moves, copies and backups.

import { CairnError } from '../../base/errors.js';

/** By lowercase name. The values are printable ASCII, so a response can carry them as they are. */
export type S3Headers = Readonly<Record<string, string>>;

export const userMetadataPrefix = 'x-amz-meta-';
export const contentHeaderNames = [
  'cache-control',
  'content-disposition',
  'content-encoding',
  'content-language',
  'expires',
];

/** As JSON. That leaves room for 2 KB of user metadata whose values need encoding. */
const s3HeadersBytesMax = 8192;

export function tagOfMd5(md5: Uint8Array): string {
  return `"${md5.toHex()}"`;
}

/** Throws `invalid_argument`. */
export function checkS3Headers({ etag, ...headers }: S3Headers = {}): void {
  if (etag !== undefined && !/^"[\da-f]{32}"$/.test(etag))
    throw new CairnError('invalid_argument', 'the header etag must be an MD5 in hex, with quotes');
  for (const [name, value] of Object.entries(headers)) {
    if (!contentHeaderNames.includes(name) && !/^x-amz-meta-[a-z\d!#$%&'*+.^_`|~-]+$/.test(name))
      throw new CairnError('invalid_argument', `a version cannot keep the header ${JSON.stringify(name)}`);
    if (!/^[\t\x20-\x7e]*$/.test(value))
      throw new CairnError('invalid_argument', `the header ${name} must be printable ASCII`);
  }
  if (JSON.stringify(headers).length > s3HeadersBytesMax)
    throw new CairnError('invalid_argument', `the headers of a version must have at most ${s3HeadersBytesMax} bytes`);
}
