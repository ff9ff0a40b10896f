// GetObject, HeadObject and GetObjectTagging. The functions of Cairn's own routes evaluate conditions and ranges. This file adds where S3 differs.

import type { Eventual } from '../../base/async/eventual.js';
import { andThen } from '../../base/async/eventual.js';
import { parseTime } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { contentHeaderNames } from '../../names/file/s3-headers.js';
import { isAnonymous } from '../auth/principal.js';
import type { RequestHead } from '../http/conditions.js';
import { type ContentResponse, contentResponse, respondToCondition } from '../http/content-response.js';
import type { Exchange } from '../http/exchange.js';
import { type HeldResponseDeps, heldBlobResponse } from '../http/held-response.js';
import { type ContentRequest, closeSource, contentBody } from '../http/open-content.js';
import { type HttpResponse, Refusal, type ResponseHeaders } from '../http/response.js';
import type { Bucket, ObjectContent, OpenObject } from './bucket.js';
import { partNumberOf } from './query.js';
import { S3Error } from './s3-error.js';
import { xmlResponse } from './xml.js';

/** The headers that a parameter `response-NAME` replaces. */
const overridable = ['content-type', ...contentHeaderNames];

export async function getObject(
  deps: HeldResponseDeps,
  exchange: Exchange,
  bucket: Bucket,
  key: string,
): Promise<HttpResponse> {
  const overrides = overridesOf(exchange);
  const opened = await bucket.open(exchange, key);
  const { source, blob } = opened;
  let planned: ContentResponse;
  try {
    planned = planResponse(deps, exchange, opened);
  } catch (error) {
    await closeSource(source);
    throw error;
  }
  const body = source && (await contentBody(exchange, source, exchange.method === 'HEAD' ? [] : planned.parts));
  const response = { status: planned.status, headers: { ...planned.headers, ...overrides }, body };
  return blob === undefined ? response : heldBlobResponse(deps, exchange, blob, response);
}

/** For the GET fast path, which knows only HTTP's own rules. Undefined for a request in which S3's might differ. */
export function openObject(request: ContentRequest, bucket: Bucket, key: string): Eventual<OpenObject | undefined> {
  const range = request.header('range');
  const isPlain =
    (range === undefined || (request.method === 'GET' && !range.includes(','))) &&
    request.header('if-none-match') === undefined &&
    !request.query.has('partNumber') &&
    overridable.every((name) => !request.query.has(`response-${name}`));
  if (!isPlain) return undefined;
  return andThen(bucket.open(request, key), (opened) =>
    range === undefined || opened.content.size > 0 ? opened : andThen(closeSource(opened.source), () => undefined),
  );
}

/** GetObjectTagging. No object has tags. */
export async function getObjectTags(exchange: Exchange, bucket: Bucket, key: string): Promise<HttpResponse> {
  await closeSource((await bucket.open(exchange, key)).source);
  return xmlResponse('Tagging', '<TagSet></TagSet>');
}

function planResponse({ random }: HeldResponseDeps, exchange: Exchange, { content }: OpenObject): ContentResponse {
  const part = exchange.query.get('partNumber');
  const range = part === null ? exchange.header('range') : rangeOfPart(exchange, partNumberOf(part), content);
  const request = asHttpRequest((name) => (name === 'range' ? range : exchange.header(name)), content);
  const unmodified = respondToCondition(request, content.tag, content.headers, content.modifiedAt);
  if (unmodified !== undefined) return { ...unmodified, parts: [] };
  // Amazon's CRT recognizes an empty object by these fields.
  const fields = { RangeRequested: range ?? '', ActualObjectSize: content.size };
  if (content.size === 0 && /^bytes=\d/.test(request.header('range') ?? ''))
    throw new S3Error('InvalidRange', 'the object is empty', fields);
  try {
    const response = contentResponse(request, random, content);
    return part === null ? response : { ...response, headers: { 'x-amz-mp-parts-count': 1, ...response.headers } };
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    throw new Refusal(new S3Error('InvalidRange', error.message, fields), error.headers);
  }
}

/** Every object has one part, as its ETag says. */
function rangeOfPart(exchange: Exchange, number: number, { size }: ObjectContent): string | undefined {
  if (exchange.header('range') !== undefined)
    throw new S3Error('InvalidRequest', 'a request cannot have both a Range and a partNumber');
  if (number > 1)
    throw new S3Error('InvalidPartNumber', 'an object has only part 1', {
      PartNumberRequested: number,
      ActualPartCount: 1,
    });
  return size === 0 ? undefined : 'bytes=0-';
}

/**
 * S3 applies a range to HEAD too, ignores a list of ranges, and accepts an ETag without its quotes. It also accepts the second
 * in which an object was written as `If-Unmodified-Since`, which is the date that a reader gets during that second.
 */
export function asHttpRequest(header: RequestHead['header'], { namedAt }: ObjectContent): RequestHead {
  return {
    method: 'GET',
    header(name) {
      const value = header(name);
      if (name === 'range') return value?.includes(',') ? undefined : value;
      if (name === 'if-unmodified-since' && value !== undefined)
        return parseTime(value) / 1000 >= Math.floor(namedAt / 1000) ? undefined : value;
      return name.endsWith('-match') ? value?.replace(/^[\w-]+$/, '"$&"') : value;
    },
  };
}

function overridesOf({ query, principal }: Exchange): ResponseHeaders {
  const headers: Record<string, string> = {};
  for (const name of overridable) {
    const value = query.get(`response-${name}`);
    if (value === null) continue;
    if (isAnonymous(principal)) throw new CairnError('invalid_argument', `response-${name} needs a signed request`);
    if (!/^[\x20-\x7e]*$/.test(value)) {
      const advice = "encode a file's name as filename*=UTF-8''NAME";
      throw new CairnError('invalid_argument', `response-${name} must be printable ASCII: ${advice}`);
    }
    headers[name] = value;
  }
  return headers;
}
