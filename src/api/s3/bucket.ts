// What the calls of S3 need of a bucket, and how an object appears in them. Listings and reads take an object's ETag and time from
// the same functions.

import type { Eventual } from '../../base/async/eventual.js';
import { formatHttpDate } from '../../base/clock.js';
import { type BlobHash, hashHex, hashOfHex } from '../../base/digest.js';
import { type DelimitedPage, type DelimitedRequest, folderOf } from '../../base/names/delimited-listing.js';
import { type NameTimes, nameSecond, nameTime } from '../../base/names/name-time.js';
import { comparePaths } from '../../format/tree/tree-item.js';
import type { FileInfo } from '../../names/file/file-info.js';
import { md5TagOf, type S3Headers, withoutMd5 } from '../../names/file/s3-headers.js';
import { namespacesOf } from '../auth/grants.js';
import { authorizeName, type Principal } from '../auth/principal.js';
import { passedSecond } from '../http/conditions.js';
import type { Content } from '../http/content-response.js';
import type { ContentRequest, OpenContent } from '../http/open-content.js';
import { passivePage } from '../http/passive-page.js';
import { S3Error } from './s3-error.js';

export interface S3Object extends NameTimes {
  readonly key: string;
  readonly size: number;
  /** The ETag, with its quotes. */
  readonly tag: string;
  /** Only a file has versions. */
  readonly version?: { readonly fileId: string; readonly number: number };
}

export interface ObjectContent extends Content {
  /** When the key got this content, in Unix milliseconds. */
  readonly namedAt: number;
}

export interface OpenObject extends OpenContent {
  readonly content: ObjectContent;
  /** The blob that a long response must hold. A file holds itself. */
  readonly blob?: BlobHash;
}

export interface ObjectPage extends DelimitedPage<S3Object> {
  /** Follows the last key in the marker of the next page. */
  readonly markerSuffix?: string | undefined;
}

export interface Bucket {
  /** Authorizes and opens. Throws `NoSuchKey` only if the key is known to be missing. */
  open(request: ContentRequest, key: string): Eventual<OpenObject>;
  /** `after` is any text, or a marker that this bucket has returned. Shows only what the caller may read. */
  list(request: ContentRequest, page: DelimitedRequest): Promise<ObjectPage>;
  /** Up to `count` versions of a listed object that precede the version `before`, newest first. */
  olderVersions?(object: S3Object, before: number, count: number): Promise<S3Object[]>;
}

/** Tools take an ETag for the content's MD5 unless it has a dash, as that of an upload in parts does. */
export function objectTag(hash: BlobHash): string {
  return `"${hashHex(hash)}-1"`;
}

export function fileTag({ manifest, s3Headers }: FileInfo): string {
  return md5TagOf(s3Headers) ?? objectTag(manifest);
}

/** Undefined unless `objectTag` may have returned the tag. S3 accepts one without its quotes. */
export function hashInTag(tag: string): BlobHash | undefined {
  return hashOfHex(/^"?([\da-f]{64})-1"?$/.exec(tag)?.[1] ?? '');
}

/** In whole seconds, because `Last-Modified` has no more. A time that is rounded up appears only once it has passed. */
export function objectTime(times: NameTimes, now: number): number {
  return times.namedAt === undefined ? nameSecond(times) : passedSecond(nameSecond(times), now);
}

/** Whether the headers of `objectContent` no longer depend on `now`, so that they may be cached. */
export function isTimeFinal(times: NameTimes, now: number): boolean {
  return objectTime(times, now) === nameSecond(times);
}

export function objectContent(
  object: Omit<S3Object, 'key'>,
  now: number,
  contentType: string,
  s3Headers?: S3Headers,
): ObjectContent {
  const [tag, modifiedAt, namedAt] = [object.tag, nameSecond(object), nameTime(object)];
  const headers = {
    etag: tag,
    'last-modified': formatHttpDate(objectTime(object, now)),
    'accept-ranges': 'bytes',
    'cache-control': 'private, no-cache',
    'x-content-type-options': 'nosniff',
    ...passivePage,
    ...(object.version && { 'x-amz-version-id': object.version.number }),
    // rclone compares this time, and so notices two versions within one second.
    ...(s3Headers ? withoutMd5(s3Headers) : { 'x-amz-meta-mtime': (namedAt / 1000).toFixed(3) }),
  };
  return { size: object.size, tag, modifiedAt, namedAt, contentType, headers };
}

export function noSuchKey(key: string, hint = ''): S3Error {
  return new S3Error('NoSuchKey', `there is no key ${JSON.stringify(key)}${hint}`);
}

/**
 * The namespaces that a listing may show, or undefined for all. Throws like `authorizeName` if it could show no name with this
 * prefix, since an empty listing would say that there is none.
 */
export function readableNamespaces(principal: Principal, prefix: string): string[] | undefined {
  const within = namespacesOf(principal, 'read', prefix);
  if (within?.some((namespace) => namespace.startsWith(prefix)) === false) authorizeName(principal, 'read', prefix);
  return within;
}

/**
 * Turns any marker into the `after` of a `DelimitedRequest`. Undefined if no key with the prefix follows it. S3 omits a folder
 * that the marker lies in.
 */
export function afterWithin(request: DelimitedRequest): string | undefined {
  const { prefix, after } = request;
  if (after.startsWith(prefix)) return folderOf(after, request) ?? after;
  return comparePaths(after, prefix) < 0 ? '' : undefined;
}
