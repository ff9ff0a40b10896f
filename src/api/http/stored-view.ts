// Serves a file with the content type that its uploader chose. The uploader is not trusted, and the response has the API's origin,
// so it is sandboxed like a page of a tree.

import type { FileInfo } from '../../names/file/file-info.js';
import { mediaTypeOf } from '../../names/file/file-name.js';
import { contentTypeOf } from './content-type.js';
import { passivePage } from './passive-page.js';
import type { ResponseHeaders } from './response.js';

export interface FileView {
  readonly contentType: string;
  /** They replace those of a plain download. */
  readonly headers: ResponseHeaders;
}

/** What clients send when they know no type, and the types whose parts bring their own headers. */
const ignoredTypes = /^(application\/(octet-stream|x-www-form-urlencoded)$|multipart\/)/;

/** `disposition` is the value of `Content-Disposition`. Without a usable stored type, the extension decides. */
export function storedView(
  {
    name,
    contentType: stored = '',
    s3Headers,
  }: Pick<FileInfo, 'name' | 'contentType'> & Partial<Pick<FileInfo, 's3Headers'>>,
  disposition: string,
): FileView {
  const type = mediaTypeOf(stored);
  const contentType = type === undefined || ignoredTypes.test(type) ? contentTypeOf(name) : withCharset(stored);
  // Browsers show no PDF in a sandbox. Their viewers keep a document from the origin that served it.
  const policy = mediaTypeOf(contentType) === 'application/pdf' ? {} : passivePage;
  return { contentType, headers: { 'content-disposition': disposition, ...policy, ...storedEncoding(s3Headers) } };
}

/** The type describes the content only together with this header. The libraries verify the stored bytes, so a plain download lacks it. */
export function storedEncoding(headers: FileInfo['s3Headers']): ResponseHeaders {
  const encoding = headers?.['content-encoding'];
  return encoding ? { 'content-encoding': encoding } : {};
}

/** Browsers read text without a charset in a legacy encoding. HTML, XML and CSS can declare their own, which a header would override. */
function withCharset(type: string): string {
  const needsOne = /^text\/(?!(html|xml|css)\b)/i.test(type) && !/;\s*charset=/i.test(type);
  return needsOne ? `${type}; charset=utf-8` : type;
}
