// Plans a conditional or range response (RFC 9110 sections 13 and 14) for content with a size and an entity tag. The
// caller reads the bytes.

import { CairnError } from '../../base/errors.js';
import { type Random, uniqueName } from '../../base/random.js';
import type { ByteRange } from '../../base/range.js';
import { type Part, partBytes } from '../flow/read-ahead.js';
import { contentRange, parseByteRanges, unsatisfiedRange } from './byte-ranges.js';
import { allowsRange, checkConditions, type RequestHead } from './conditions.js';
import { type HttpResponse, Refusal, type ResponseHeaders } from './response.js';

export interface Content {
  readonly size: number;
  readonly tag: string;
  /** In Unix milliseconds, if the content can change. */
  readonly modifiedAt?: number;
  readonly contentType: string;
  /** Sent with every response for this content. */
  readonly headers: ResponseHeaders;
}

export interface ContentResponse extends Pick<HttpResponse, 'status' | 'headers'> {
  readonly parts: readonly Part[];
}

/** Returns 304, or undefined if the content must be sent. Throws `failed_precondition` if a precondition fails. */
export function respondToCondition(
  exchange: RequestHead,
  tag: string,
  headers: ResponseHeaders,
  modifiedAt?: number,
): HttpResponse | undefined {
  const condition = checkConditions(exchange, tag, modifiedAt);
  if (condition === 'failed')
    throw new CairnError('failed_precondition', `precondition failed: the current ETag is ${tag}`);
  return condition === 'not_modified' ? { status: 304, headers } : undefined;
}

/** Returns 200 or 206, or throws a 416. HEAD ignores Range, which is defined only for GET. */
export function contentResponse(exchange: RequestHead, random: Random, content: Content): ContentResponse {
  const { status, headers, parts } = frameContent(exchange, random, content);
  return { status, headers: Object.assign(headers, content.headers), parts };
}

/** `contentResponse` without the content's own headers. */
export function frameContent(exchange: RequestHead, random: Random, content: Content): ContentResponse {
  const { size, tag, contentType } = content;
  const isHead = exchange.method === 'HEAD';
  const ranges = isHead ? undefined : requestedRanges(exchange, tag, size);
  if (ranges === undefined) {
    const parts = isHead ? [] : [{ start: 0, end: size }];
    return { status: 200, headers: { 'content-type': contentType, 'content-length': size }, parts };
  }
  if (ranges.length === 1) {
    const range = ranges[0]!;
    const headers = {
      'content-type': contentType,
      'content-length': partBytes(range),
      'content-range': contentRange(range, size),
    };
    return { status: 206, headers, parts: ranges };
  }
  const boundary = uniqueName(random);
  const parts = multipart(ranges, size, contentType, boundary);
  const length = parts.reduce((sum, part) => sum + partBytes(part), 0);
  const type = `multipart/byteranges; boundary=${boundary}`;
  return { status: 206, headers: { 'content-type': type, 'content-length': length }, parts };
}

/** Undefined for the whole content. */
function requestedRanges(exchange: RequestHead, tag: string, size: number): ByteRange[] | undefined {
  const header = exchange.header('range');
  if (header === undefined || !allowsRange(exchange, tag)) return undefined;
  try {
    return parseByteRanges(header, size);
  } catch (error) {
    throw new Refusal(error as CairnError, { 'content-range': unsatisfiedRange(size), 'accept-ranges': 'bytes' });
  }
}

/** A multipart/byteranges body (RFC 9110 section 14.6). */
function multipart(ranges: readonly ByteRange[], size: number, contentType: string, boundary: string): Part[] {
  const parts = ranges.flatMap((range, i): Part[] => {
    const lines = [
      `--${boundary}`,
      `content-type: ${contentType}`,
      `content-range: ${contentRange(range, size)}`,
      '',
      '',
    ];
    return [Buffer.from((i === 0 ? '' : '\r\n') + lines.join('\r\n')), range];
  });
  return [...parts, Buffer.from(`\r\n--${boundary}--\r\n`)];
}
