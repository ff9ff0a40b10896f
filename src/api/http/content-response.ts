// An answer with content that has a size and an entity tag, whole or in the parts that a client asks for (RFC 9110 sections
// 13 and 14). It only says which parts; the caller reads the bytes.

import { CairnError } from '../../base/errors.js';
import { type Random, uniqueName } from '../../base/random.js';
import type { ByteRange } from '../../base/range.js';
import type { Part } from '../flow/read-ahead.js';
import { partBytes } from './blob-body.js';
import { contentRange, parseByteRanges, unsatisfiedRange } from './byte-ranges.js';
import { allowsRange, checkConditions } from './conditions.js';
import type { Exchange } from './exchange.js';
import { type HttpResponse, Refusal, type ResponseHeaders } from './response.js';

export interface Content {
  readonly size: number;
  readonly tag: string;
  readonly contentType: string;
  /** Sent with every answer about this content. */
  readonly headers: ResponseHeaders;
}

/** An answer whose body is made of parts of the content. */
export interface ContentAnswer extends Pick<HttpResponse, 'status' | 'headers'> {
  readonly parts: readonly Part[];
}

/** "Not modified", or undefined when the content is to be sent. `failed_precondition` when the conditions of the client fail. */
export function respondToCondition(
  exchange: Exchange,
  tag: string,
  headers: ResponseHeaders,
  modifiedAt?: number,
): HttpResponse | undefined {
  const condition = checkConditions(exchange, tag, modifiedAt);
  if (condition === 'failed') throw new CairnError('failed_precondition', `the tag is ${tag}`);
  return condition === 'not_modified' ? { status: 304, headers } : undefined;
}

/** Answers GET: whole, or 206 with what Range asks for, or 416. HEAD never looks at Range, which is defined for GET alone. */
export function contentResponse(exchange: Exchange, random: Random, content: Content): ContentAnswer {
  const { size, tag, contentType, headers } = content;
  const isHead = exchange.method === 'HEAD';
  const ranges = isHead ? undefined : requestedRanges(exchange, tag, size);
  if (ranges === undefined) {
    const parts = isHead ? [] : [{ start: 0, end: size }];
    return { status: 200, headers: { 'content-type': contentType, 'content-length': size, ...headers }, parts };
  }
  if (ranges.length === 1) {
    const [range] = ranges as [ByteRange];
    const ofRange = {
      'content-type': contentType,
      'content-length': partBytes(range),
      'content-range': contentRange(range, size),
      ...headers,
    };
    return { status: 206, headers: ofRange, parts: [range] };
  }
  const boundary = uniqueName(random);
  const parts = multipart(ranges, size, contentType, boundary);
  const length = parts.reduce((sum, part) => sum + partBytes(part), 0);
  const type = `multipart/byteranges; boundary=${boundary}`;
  return { status: 206, headers: { ...headers, 'content-type': type, 'content-length': length }, parts };
}

/** Undefined when the whole content is to be sent. */
function requestedRanges(exchange: Exchange, tag: string, size: number): ByteRange[] | undefined {
  const header = exchange.header('range');
  if (header === undefined || !allowsRange(exchange, tag)) return undefined;
  try {
    return parseByteRanges(header, size);
  } catch (error) {
    throw new Refusal(error as CairnError, { 'content-range': unsatisfiedRange(size), 'accept-ranges': 'bytes' });
  }
}

/** The body of RFC 9110 section 14.6: every range behind a header of its own. */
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
