// Conditional requests (RFC 9110 section 13). A blob's entity tag is its quoted digest. The tag is strong, because the
// bytes never change. A compressed response has the weak form of the same tag.
//
// Mutable content also has a date. HTTP dates have a resolution of one second, in which several versions may be stored.
// A version's date is therefore the end of its second, and is sent only once that second has passed. Until then the
// server sends an earlier date, which never validates as unmodified.

import { dateAt, parseTime } from '../../base/clock.js';
import { type BlobHash, formatHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { refuseWithheldTag } from '../../names/file/if-match.js';
import type { Exchange } from './exchange.js';

export function blobTag(hash: BlobHash): string {
  return `"${formatHash(hash)}"`;
}

/** What conditions and ranges need of a request. */
export type RequestHead = Pick<Exchange, 'method' | 'header'>;

export type Condition = 'met' | 'not_modified' | 'failed';

/**
 * Evaluates the preconditions against a resource; `tag` is undefined if it does not exist. `modifiedAt` is in Unix
 * milliseconds. Without it, date conditions are ignored.
 */
export function checkConditions(exchange: RequestHead, tag: string | undefined, modifiedAt?: number): Condition {
  const isUnmodified = (since: string) => modifiedAt === undefined || endOf(modifiedAt) <= parseTime(since);
  const match = exchange.header('if-match');
  const unmodifiedSince = exchange.header('if-unmodified-since');
  if (match !== undefined) {
    if (tag === undefined || !lists(match, tag)) return 'failed';
  } else if (unmodifiedSince !== undefined && !isUnmodified(unmodifiedSince)) return 'failed';
  if (tag === undefined) return 'met';
  const noneMatch = exchange.header('if-none-match');
  if (noneMatch !== undefined) {
    // The comparison is weak. Even a reload may get 304, because the tag identifies the exact bytes.
    if (!lists(noneMatch.replaceAll('W/"', '"'), tag)) return 'met';
    return reads(exchange) ? 'not_modified' : 'failed';
  }
  const modifiedSince = exchange.header('if-modified-since');
  if (modifiedSince === undefined || modifiedAt === undefined || !reads(exchange)) return 'met';
  return isUnmodified(modifiedSince) ? 'not_modified' : 'met';
}

/** `Last-Modified` of a version that was stored at `modifiedAt`. */
export function lastModified(modifiedAt: number, now: number): string {
  return dateAt(passedSecond(endOf(modifiedAt), now)).toUTCString();
}

/** The whole second `end` once it has passed, and until then the one before it. */
export function passedSecond(end: number, now: number): number {
  return end < now ? end : end - 1000;
}

/** Rounds up to a whole second. */
function endOf(time: number): number {
  return Math.ceil(time / 1000) * 1000;
}

/** Throws `failed_precondition` unless the preconditions hold. Must be atomic with the guarded change. */
export function requireConditions(exchange: RequestHead, tag: string | undefined, modifiedAt?: number): void {
  const hasOnlyDate = exchange.header('if-unmodified-since') !== undefined && exchange.header('if-match') === undefined;
  if (hasOnlyDate && modifiedAt === undefined && exchange.method === 'DELETE') {
    throw new CairnError('failed_precondition', 'this resource has no date for if-unmodified-since: use if-match');
  }
  if (checkConditions(exchange, tag, modifiedAt) === 'met') return;
  refuseWithheldTag(exchange.header('if-match'));
  // The tag would let a caller that may only write or delete read the content.
  throw new CairnError(
    'failed_precondition',
    tag === undefined ? 'the resource does not exist' : 'precondition failed: the resource exists or has changed',
  );
}

/** Throws `failed_precondition` for a conditional write. For routes that cannot evaluate conditions. */
export function refuseConditions(exchange: Exchange): void {
  const name = conditionOf(exchange);
  if (name === undefined) return;
  throw new CairnError('failed_precondition', `${name} is not supported for this request; nothing was changed`);
}

/** The headers that make a change conditional. */
export const changeConditions = ['if-match', 'if-none-match', 'if-unmodified-since'] as const;

/** Returns the name of a header that makes this write conditional, if there is one. */
function conditionOf(exchange: Exchange): string | undefined {
  if (reads(exchange)) return undefined;
  return changeConditions.find((name) => exchange.header(name) !== undefined);
}

/** The preconditions of a change as plain data, so that a worker can send them to the thread that commits. */
export interface Preconditions {
  readonly method: string;
  readonly headers: Readonly<Record<string, string | undefined>>;
}

/** Undefined if the request has none. */
export function preconditionsOf(exchange: Exchange): Preconditions | undefined {
  if (conditionOf(exchange) === undefined) return undefined;
  const headers = Object.fromEntries(changeConditions.map((name) => [name, exchange.header(name)]));
  return { method: exchange.method, headers };
}

/** Returns the check of a resource, whose tag and time `describe` gives. Another thread can rebuild it from its `source`. */
export function checkOf<Resource>(
  source: Preconditions | undefined,
  describe: (current: Resource) => [tag: string | undefined, modifiedAt?: number | undefined],
): ((current: Resource) => void) | undefined {
  if (source === undefined) return undefined;
  const request: RequestHead = { method: source.method, header: (name) => source.headers[name] };
  return Object.assign((current: Resource) => requireConditions(request, ...describe(current)), { source });
}

/** Whether the Range header applies. If-Range uses strong comparison, so a date, a weak validator, never matches. */
export function allowsRange(exchange: RequestHead, tag: string): boolean {
  const condition = exchange.header('if-range');
  return condition === undefined || condition.trim() === tag;
}

function reads({ method }: RequestHead): boolean {
  return method === 'GET' || method === 'HEAD' || method === 'OPTIONS';
}

/** Strong comparison: a tag marked weak matches nothing. */
function lists(header: string, tag: string): boolean {
  return header.trim() === '*' || header.split(',').some((listed) => listed.trim() === tag);
}
