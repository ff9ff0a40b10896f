// The parameters of an `s3://` URL that apply to uploads: checksum, server-side encryption and storage class.

import { CairnError } from '../../../base/errors.js';

const checksums = ['md5', 'crc32', 'none'] as const;
const encryptions = ['AES256', 'aws:kms', 'aws:kms:dsse'];
/** Objects in these classes cannot be read until they are restored. */
const archiveClasses = ['GLACIER', 'DEEP_ARCHIVE'];

export type Checksum = (typeof checksums)[number];

export interface UploadOptions {
  readonly checksum: Checksum;
  /** For the requests that create an object. S3 rejects them on a part. */
  readonly headers: Readonly<Record<string, string>>;
}

export const uploadParameters = ['checksum', 'sse', 'kms-key', 'storage-class'];

/** Fails with `invalid_argument`. */
export function readUploadOptions(given: URLSearchParams): UploadOptions {
  const refuse = (reason: string) => new CairnError('invalid_argument', `cannot use the bucket URL: ${reason}`);
  const checksum = checksums.find((name) => name === (given.get('checksum') ?? 'md5'));
  if (checksum === undefined) throw refuse(`checksum must be one of ${checksums.join(', ')}`);
  const key = given.get('kms-key');
  const encryption = given.get('sse') ?? (key === null ? null : 'aws:kms');
  if (encryption !== null && !encryptions.includes(encryption))
    throw refuse(`sse must be one of ${encryptions.join(', ')}`);
  if (key !== null && !/^[!-~]+$/.test(key)) throw refuse('kms-key must be the ID, alias or ARN of a key');
  if (key !== null && encryption === 'AES256') throw refuse('sse=AES256 does not use a kms-key');
  const storageClass = given.get('storage-class');
  if (
    storageClass !== null &&
    (!/^[\w-]+$/.test(storageClass) || archiveClasses.includes(storageClass.toUpperCase()))
  ) {
    throw refuse('storage-class must be a class that is readable without a restore, such as STANDARD_IA');
  }
  return {
    checksum,
    headers: {
      ...(encryption && { 'x-amz-server-side-encryption': encryption }),
      ...(key && { 'x-amz-server-side-encryption-aws-kms-key-id': key }),
      ...(storageClass && { 'x-amz-storage-class': storageClass }),
    },
  };
}
