// Translates the headers of an S3 write into the options of a file's version, and refuses those that Cairn cannot honor.

import { isUtf8 } from 'node:buffer';
import { formatHash } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { checkFileName } from '../../names/file/file-name.js';
import type { NamedFiles } from '../../names/file/named-files.js';
import { checkS3Headers, contentHeaderNames, userMetadataPrefix } from '../../names/file/s3-headers.js';
import type { VersionAttributes } from '../../names/file/version-attributes.js';
import type { VersionOptions } from '../../names/file/version-options.js';
import { authorizeName } from '../auth/principal.js';
import { type Preconditions, preconditionsOf } from '../http/conditions.js';
import type { Exchange } from '../http/exchange.js';
import { uploadOptions } from '../http/v1/upload-options.js';
import { hashInTag, noSuchKey } from './bucket.js';
import { S3Error } from './s3-error.js';
import { encodeKey, type SignedPayload } from './signature.js';

/** Amazon's limit for the names and values of an object's user metadata. */
const userMetadataBytesMax = 2048;

export interface WriteRequest {
  readonly exchange: Exchange;
  /** Empty in a call on the bucket. */
  readonly key: string;
  /** The `x-amz-` headers, and those that a presigned URL has as parameters. Each character of a value is one byte. */
  readonly amz: ReadonlyMap<string, string>;
  /** Undefined unless the server has verified the request's signature. */
  readonly signed: SignedPayload | undefined;
}

export type ObjectAttributes = Pick<VersionAttributes, 'contentType' | 's3Headers'>;

/** Headers that ask for a feature, unless they have a value that the third column matches. */
const unsupported: readonly (readonly [name: RegExp, feature: string, harmless?: RegExp])[] = [
  [/server-side-encryption/, 'encryption by the server'],
  [/object-lock/, 'object locks; use a write-once namespace', /^(OFF|false)$/i],
  [/^x-amz-(acl|grant-.*)$/, 'ACLs; use the grants of a namespace', /^(private|bucket-owner-(read|full-control))$/],
  [/^x-amz-tagging$/, 'tags'],
  [/^x-amz-storage-class$/, 'storage classes', /^STANDARD$/],
  [/^x-amz-website-redirect-location$/, 'redirects'],
  [/^x-amz-write-offset-bytes$/, 'appends'],
  [/^x-amz-if-match-/, 'such condition; use If-Match'],
];
const anyUnsupported = new RegExp(unsupported.map(([name]) => name.source).join('|'));

export function readWriteRequest(exchange: Exchange, key: string, signed: SignedPayload | undefined): WriteRequest {
  const amz = new Map<string, string>();
  for (const name in exchange.request.headers) if (name.startsWith('x-amz-')) amz.set(name, exchange.header(name)!);
  for (const [name, value] of exchange.query) {
    // The SDK for JavaScript presigns a URL with the checksum of no bytes, which Amazon ignores.
    if (/^x-amz-/i.test(name) && `${name}=${value}` !== 'x-amz-checksum-crc32=AAAAAA==')
      amz.set(name.toLowerCase(), Buffer.from(value).toString('latin1'));
  }
  for (const [name, value] of amz) {
    if (!anyUnsupported.test(name) || value === '' || name.startsWith(userMetadataPrefix)) continue;
    const [, feature, harmless] = unsupported.find(([pattern]) => pattern.test(name)) ?? [];
    if (feature !== undefined && !harmless?.test(value))
      throw new CairnError('unimplemented', `${name} is not supported: Cairn has no ${feature}`);
  }
  if (exchange.header('content-range') !== undefined)
    throw new CairnError(
      'unimplemented',
      'Content-Range is not supported: send the whole object, or upload it in parts',
    );
  return { exchange, key, amz, signed };
}

export function authorizeKey({ principal }: Exchange, operation: 'write' | 'delete', key: string): void {
  checkFileName(key, 'the key');
  authorizeName(principal, operation, key);
}

const storedForms: Partial<Record<string, (value: string) => string>> = {
  'content-disposition': withEncodedFileName,
  'content-encoding': withoutFraming,
};

/** The type and the headers that the request gives its object. */
export function attributesOf({ exchange, amz }: WriteRequest): ObjectAttributes {
  const s3Headers: Record<string, string> = {};
  let metadataBytes = 0;
  for (const [name, value] of amz) {
    if (!name.startsWith(userMetadataPrefix)) continue;
    metadataBytes += name.length - userMetadataPrefix.length + value.length;
    s3Headers[name] = /^[\t\x20-\x7e]*$/.test(value) ? value : encodedWord(value);
  }
  if (metadataBytes > userMetadataBytesMax)
    throw new S3Error(
      'MetadataTooLarge',
      `the x-amz-meta- headers have ${metadataBytes} bytes, above ${userMetadataBytesMax}`,
    );
  for (const name of contentHeaderNames) {
    const given = exchange.header(name);
    const value = given && (storedForms[name]?.(given) ?? given);
    if (value) s3Headers[name] = value;
  }
  checkS3Headers(s3Headers);
  return { contentType: exchange.header('content-type') || undefined, s3Headers };
}

/** RFC 2047, in which Amazon too returns a value that is not printable ASCII. */
function encodedWord(value: string): string {
  return `=?UTF-8?B?${Buffer.from(textOfHeader(value)).toString('base64')}?=`;
}

/** RFC 8187, for a name that is not ASCII. If the header already has that form too, only that stays. */
function withEncodedFileName(disposition: string): string {
  return disposition.replace(
    /;\s*filename=(?:"((?:[^"\\]|\\.)*)"|([^;]*))/i,
    (parameter, quoted?: string, bare?: string) => {
      if (!/[\x80-\xff]/.test(parameter)) return parameter;
      if (/;\s*filename\*=/i.test(disposition)) return '';
      return `; filename*=UTF-8''${encodeKey(textOfHeader(quoted?.replace(/\\(.)/g, '$1') ?? bare!.trim())).replaceAll('/', '%2F')}`;
    },
  );
}

/** Writers send either UTF-8 or Latin-1. Each character of `value` is one byte. */
function textOfHeader(value: string): string {
  const bytes = Buffer.from(value, 'latin1');
  return isUtf8(bytes) ? bytes.toString() : value;
}

function withoutFraming(codings: string): string {
  return codings
    .split(',')
    .filter((coding) => coding.trim().toLowerCase() !== 'aws-chunked')
    .join(',')
    .trim();
}

/** What `PUT /files` would ask of the version. */
export function optionsOf({ exchange }: WriteRequest, attributes: ObjectAttributes): Required<VersionOptions> {
  const preconditions = conditionsOf(exchange);
  const options = uploadOptions({ exchange, preconditions }, { ifExists: 'version', ...attributes });
  // Amazon's SDKs repeat this id in each retry. Without it, a write that has lost its response would fail its own condition.
  const retryId = preconditions && exchange.header('amz-sdk-invocation-id');
  return retryId ? { ...options, idempotencyKey: retryId } : options;
}

/** The request's preconditions, with the ETags as `/files` spells them. */
export function conditionsOf(exchange: Exchange): Preconditions | undefined {
  const given = preconditionsOf(exchange);
  if (given === undefined) return undefined;
  const { 'if-match': match, 'if-none-match': noneMatch } = given.headers;
  if (noneMatch !== undefined && !/^"?\*"?$/.test(noneMatch))
    throw new CairnError('unimplemented', 'a write takes If-None-Match only with the value *');
  const headers = { 'if-match': match && fileTags(match), 'if-none-match': noneMatch && '*' };
  return { method: given.method, headers: { ...given.headers, ...headers } };
}

/** Translates a list of S3's ETags. An MD5 only gets its quotes, which S3 does not require: see `whenFile`. */
export function fileTags(tags: string): string {
  const translate = (tag: string) => {
    const hash = hashInTag(tag.trim());
    return hash === undefined ? tag.trim().replace(/^\w+$/, '"$&"') : `"${formatHash(hash)}"`;
  };
  return /^"?\*"?$/.test(tags) ? '*' : tags.split(',').map(translate).join(',');
}

/** S3 reports `If-Match` on a missing key as `NoSuchKey`. */
export async function withMissingKey<T>(
  files: Pick<NamedFiles, 'findByName'>,
  { exchange, key }: WriteRequest,
  write: Promise<T>,
): Promise<T> {
  try {
    return await write;
  } catch (error) {
    const isUnmatched = errorCode(error) === 'failed_precondition' && exchange.header('if-match') !== undefined;
    throw isUnmatched && (await files.findByName(key)) === undefined ? noSuchKey(key) : error;
  }
}
