// The headers that a version has got from an S3 writer, and that S3 returns with it: user metadata and content headers.
// A single Put also has the MD5 of its content among them, so that goes wherever they go: through moves, copies and backups.

import { CairnError } from '../../base/errors.js';

/** By lowercase name. The values are printable ASCII, so a response can carry them as they are. */
export type S3Headers = Readonly<Record<string, string>>;

/** Its value is in hex. S3 returns it as the ETag, and not under this name. */
export const md5Header = 'cairn-md5';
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

/** The ETag of a version that has an MD5. */
export function md5TagOf(headers: S3Headers | undefined): string | undefined {
  const md5 = headers?.[md5Header];
  return md5 && `"${md5}"`;
}

export function withMd5(headers: S3Headers | undefined, md5: string | undefined): S3Headers | undefined {
  return md5 === undefined ? headers : { ...headers, [md5Header]: md5 };
}

export function withoutMd5({ [md5Header]: _, ...others }: S3Headers = {}): S3Headers {
  return others;
}

/** Throws `invalid_argument`. */
export function checkS3Headers({ [md5Header]: md5, ...headers }: S3Headers = {}): void {
  if (md5 !== undefined && !/^[\da-f]{32}$/.test(md5))
    throw new CairnError('invalid_argument', `the header ${md5Header} must be an MD5 in lowercase hex`);
  for (const [name, value] of Object.entries(headers)) {
    if (!contentHeaderNames.includes(name) && !/^x-amz-meta-[a-z\d!#$%&'*+.^_`|~-]+$/.test(name))
      throw new CairnError('invalid_argument', `a version cannot keep the header ${JSON.stringify(name)}`);
    if (!/^[\t\x20-\x7e]*$/.test(value))
      throw new CairnError('invalid_argument', `the header ${name} must be printable ASCII`);
  }
  if (JSON.stringify(headers).length > s3HeadersBytesMax)
    throw new CairnError('invalid_argument', `the headers of a version must have at most ${s3HeadersBytesMax} bytes`);
}
