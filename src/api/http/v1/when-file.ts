// Checks a request's preconditions against the file's latest version.

import type { FileInfo } from '../../../names/file/file-info.js';
import { md5TagOf } from '../../../names/file/s3-headers.js';
import type { Condition } from '../../../names/file/version-adder.js';
import { blobTag, checkOf, type Preconditions } from '../conditions.js';

export function whenFile(preconditions: Preconditions | undefined): Condition | undefined {
  // A version from an S3 Put has its MD5 as a second tag.
  const tagOf = ({ manifest, s3Headers }: FileInfo) => {
    const md5Tag = md5TagOf(s3Headers);
    return md5Tag && preconditions?.headers['if-match']?.includes(md5Tag) ? md5Tag : blobTag(manifest);
  };
  return checkOf(preconditions, (current) => [current && tagOf(current), current?.modifiedAt]);
}
