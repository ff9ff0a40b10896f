// PutObject: a new version of a file, as from `PUT /files`.

import type { FileInfo } from '../../names/file/file-info.js';
import type { NamedFiles } from '../../names/file/named-files.js';
import type { UploadOptions } from '../../names/file/pending-version.js';
import { type S3Headers, withoutMd5 } from '../../names/file/s3-headers.js';
import { allows, namespacesOf } from '../auth/grants.js';
import type { HttpResponse, ResponseHeaders } from '../http/response.js';
import { fileTag } from './bucket.js';
import { checksumHeaders, openPayload, sourceOf } from './payload.js';
import { attributesOf, authorizeKey, optionsOf, type WriteRequest, withMissingKey } from './write-request.js';

type Files = Pick<NamedFiles, 'upload' | 'findByName'>;

export async function putObject(files: Files, request: WriteRequest): Promise<HttpResponse> {
  const { exchange, key } = request;
  const payload = openPayload(request, ['md5']);
  const options = optionsOf(request, attributesOf(request));
  // Tools write such an empty object for each folder above their files, again and again.
  const isMarker = key.endsWith('/') && payload.size === 0 && options.when === undefined && isEmpty(options.s3Headers);
  const isImplied = isMarker && leadsToOwnNamespace(request);
  if (!isImplied) authorizeKey(exchange, 'write', key);
  const source = await sourceOf(payload);
  const md5Of = () => payload.digests.get('md5')!.toHex();
  if (isImplied) return { status: 200, headers: { etag: `"${md5Of()}"` } };
  const upload = (more?: UploadOptions) =>
    withMissingKey(
      files,
      request,
      files.upload(key, source, { expectedSize: payload.size, md5Of, ...options, ...more }),
    );
  const file = await (isMarker ? putMarker(files, key, options, upload) : upload());
  return { status: 200, headers: { ...versionHeaders(file), ...checksumHeaders(payload) } };
}

/** Succeeds without a new version if the marker exists, also in a write-once namespace, and if several Puts race. */
async function putMarker(
  files: Files,
  key: string,
  { contentType }: UploadOptions,
  upload: (more: UploadOptions) => Promise<FileInfo>,
): Promise<FileInfo> {
  try {
    return await upload({ skipsIfEqualAfter: 0 });
  } catch (error) {
    const existing = await files.findByName(key);
    if (existing?.size === 0 && existing.contentType === contentType && isEmpty(existing.s3Headers)) return existing;
    throw error;
  }
}

function isEmpty(headers: S3Headers | undefined): boolean {
  return Object.keys(withoutMd5(headers)).length === 0;
}

/** Such a folder needs no marker, since the files of the namespace make it appear. */
function leadsToOwnNamespace({ exchange: { principal }, key }: WriteRequest): boolean {
  if (allows(principal, 'write', key)) return false;
  return namespacesOf(principal, 'write', key)?.some((namespace) => namespace.startsWith(key)) === true;
}

function versionHeaders(file: FileInfo): ResponseHeaders {
  return { etag: fileTag(file), 'x-amz-version-id': file.version };
}
