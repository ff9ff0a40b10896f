// Conditional requests (RFC 9110 section 13). A blob's entity tag is its digest in quotes, a strong one: the bytes
// behind it never change, and they are never sent encoded.
//
// Content that can change has a date as well. HTTP's dates have whole seconds, and several versions may be stored in one second.
// So the date of a version is the end of its second, and is told only when that second is over and no version can follow in it.
// Until then an earlier date is told, under which nothing counts as unmodified.

import isFresh from 'fresh';
import { dateAt, parseTime } from '../../base/clock.js';
import { type BlobHash, formatHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { Exchange } from './exchange.js';

export function blobTag(hash: BlobHash): string {
  return `"${formatHash(hash)}"`;
}

export type Condition = 'met' | 'not_modified' | 'failed';

/**
 * Checks the conditions of a request against something that has this tag, or does not exist (undefined). `modifiedAt` is in
 * milliseconds of Unix time; without it, conditions with dates are ignored.
 */
export function checkConditions(exchange: Exchange, tag: string | undefined, modifiedAt?: number): Condition {
  const isUnmodified = (since: string) => modifiedAt === undefined || endOf(modifiedAt) <= parseTime(since);
  const match = exchange.header('if-match');
  const unmodifiedSince = exchange.header('if-unmodified-since');
  if (match !== undefined) {
    if (tag === undefined || !(match.trim() === '*' || lists(match, tag))) return 'failed';
  } else if (unmodifiedSince !== undefined && !isUnmodified(unmodifiedSince)) return 'failed';
  if (tag === undefined) return 'met';
  const noneMatch = exchange.header('if-none-match');
  if (noneMatch !== undefined) {
    // `cache-control` is left out: even a reload may be answered with "not modified", since the tag stands for the very bytes.
    if (!isFresh({ 'if-none-match': noneMatch }, { etag: tag })) return 'met';
    return reads(exchange) ? 'not_modified' : 'failed';
  }
  const modifiedSince = exchange.header('if-modified-since');
  if (modifiedSince === undefined || modifiedAt === undefined || !reads(exchange)) return 'met';
  return isUnmodified(modifiedSince) ? 'not_modified' : 'met';
}

/** `Last-Modified` of a version that was stored at `modifiedAt`. */
export function lastModified(modifiedAt: number, now: number): string {
  const end = endOf(modifiedAt);
  return dateAt(end < now ? end : end - 1000).toUTCString();
}

/** The end of the second in which a time lies. */
function endOf(time: number): number {
  return Math.ceil(time / 1000) * 1000;
}

/**
 * `failed_precondition` unless the conditions hold for what is about to be changed. Must be called in the same step as the
 * change, or another change may come between.
 */
export function requireConditions(exchange: Exchange, tag: string | undefined, modifiedAt?: number): void {
  if (checkConditions(exchange, tag, modifiedAt) === 'met') return;
  throw new CairnError(
    'failed_precondition',
    tag === undefined ? 'there is nothing of that name' : `the tag is ${tag}`,
  );
}

/** `failed_precondition` for a change with a condition that its route cannot check. Reads may ignore conditions. */
export function refuseConditions(exchange: Exchange): void {
  const name = conditionOf(exchange);
  if (name === undefined) return;
  throw new CairnError('failed_precondition', `nothing was done: ${name} cannot be checked for this request`);
}

/** The headers that make a change conditional. */
export const changeConditions = ['if-match', 'if-none-match', 'if-unmodified-since'] as const;

/** The name of a header that makes a change conditional. */
export function conditionOf(exchange: Exchange): string | undefined {
  if (reads(exchange)) return undefined;
  return changeConditions.find((name) => exchange.header(name) !== undefined);
}

/** Whether a Range header counts. If-Range compares strongly, so a date, which is a weak validator, never allows a range. */
export function allowsRange(exchange: Exchange, tag: string): boolean {
  const condition = exchange.header('if-range');
  return condition === undefined || condition.trim() === tag;
}

function reads({ method }: Exchange): boolean {
  return method === 'GET' || method === 'HEAD' || method === 'OPTIONS';
}

/** Strong comparison: a tag marked weak matches nothing. */
function lists(header: string, tag: string): boolean {
  return header.split(',').some((listed) => listed.trim() === tag);
}
