// Checks a request's preconditions against the file's latest version.

import type { FileInfo } from '../../../names/file/file-info.js';
import type { Condition } from '../../../names/file/version-adder.js';
import { blobTag, checkOf, type Preconditions } from '../conditions.js';

export function whenFile(preconditions: Preconditions | undefined): Condition | undefined {
  // A version from an S3 Put has its MD5 as a second tag.
  const tagOf = ({ manifest, s3Headers: { etag } = {} }: FileInfo) =>
    etag !== undefined && preconditions?.headers['if-match']?.includes(etag) ? etag : blobTag(manifest);
  return checkOf(preconditions, (current) => [current && tagOf(current), current?.modifiedAt]);
}
