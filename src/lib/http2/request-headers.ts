// Validates a request's headers (RFC 9113, section 8) and collects them in one object. The result of validation is
// cached on each `Header`, which the decoder reuses for indexed fields.

import type { IncomingHttpHeaders } from 'node:http2';
import type { Header } from './header-decoder.js';

/** Keyed by lower-case name, including pseudo-headers. */
export type RequestHeaders = IncomingHttpHeaders;

/** Valid values of each pseudo-header. The host and origin check validates the authority further. */
const pseudoValues: ReadonlyMap<string, RegExp> = new Map([
  [':method', /^[!#$%&'*+.^_`|~0-9A-Za-z-]+$/],
  [':scheme', /^[A-Za-z][A-Za-z0-9+.-]*$/],
  [':authority', /^[!-~]*$/],
  [':path', /^[/*][!-~\x80-\xff]*$/],
]);
/** Connection-specific headers, which HTTP/2 forbids. */
const forbiddenNames = new Set(['connection', 'keep-alive', 'proxy-connection', 'transfer-encoding', 'upgrade']);
/** Headers for which a duplicate would be ambiguous. */
const singleNames = new Set(['host', 'content-length', 'content-type', 'authorization', 'range']);

const regularName = /^[!#$%&'*+.^_`|~0-9a-z-]+$/;
/** As in HTTP/1.1 (RFC 9110, section 5.5), so that a stored value can be sent in either version. */
const regularValue = /^[\t -~\x80-\xff]*$/;

function kindOf({ name, value }: Header): NonNullable<Header['kind']> {
  const pseudoValue = pseudoValues.get(name);
  if (pseudoValue !== undefined) return pseudoValue.test(value) ? 'pseudo' : 'invalid';
  if (!regularValue.test(value)) return 'invalid';
  if (!regularName.test(name) || forbiddenNames.has(name) || (name === 'te' && value !== 'trailers')) return 'invalid';
  return singleNames.has(name) ? 'single' : 'regular';
}

/** Returns undefined for a malformed request. Does not check `content-length` against the body. */
export function requestHeaders(headers: readonly Header[]): RequestHeaders | undefined {
  const request: Record<string, string> = Object.create(null);
  let isPseudo = true;
  for (const header of headers) {
    header.kind ??= kindOf(header);
    const { name, value, kind } = header;
    const before = request[name];
    if (kind === 'invalid') return undefined;
    if (kind === 'pseudo' && !isPseudo) return undefined;
    isPseudo = kind === 'pseudo';
    if (before === undefined) request[name] = value;
    else if (kind === 'regular') request[name] = before + (name === 'cookie' ? '; ' : ', ') + value;
    else return undefined;
  }
  return isComplete(request) ? request : undefined;
}

function isComplete(request: Readonly<Record<string, string>>): boolean {
  const { ':method': method, ':scheme': scheme, ':path': path, ':authority': authority, host } = request;
  if (method === 'CONNECT') return scheme === undefined && path === undefined && authority !== undefined;
  return method !== undefined && scheme !== undefined && !!path && (authority ?? host) !== undefined;
}

export function areTrailers(headers: readonly Header[]): boolean {
  return headers.every((header) => {
    header.kind ??= kindOf(header);
    return header.kind === 'single' || header.kind === 'regular';
  });
}
