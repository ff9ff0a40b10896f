// Validates successful responses. One that lacks a required field was truncated or garbled, or is not a success after
// all, so the request is retried.

import type { ByteRange } from '../../../base/range.js';
import { FailedAttempt } from './attempts.js';
import type { S3Response } from './exchange.js';
import { refusalError } from './refusal.js';
import { childrenNamed, parseXml, textOf, type XmlElement } from './xml.js';

export function readXml({ body }: S3Response): XmlElement {
  try {
    return parseXml(new TextDecoder().decode(body));
  } catch (cause) {
    throw new FailedAttempt('the response is not valid XML', { cause });
  }
}

export function requireText(element: XmlElement, name: string): string {
  const text = textOf(element, name);
  if (!text) throw new FailedAttempt(`the response has no ${name}`);
  return text;
}

/** The ETag confirms that the server has stored the bytes. */
export function requireEtag({ headers }: S3Response): string {
  if (!headers.etag) throw new FailedAttempt('the response has no ETag');
  return headers.etag;
}

/** The bytes of a range, as far as the object has them. */
export function bytesOfRange({ status, headers, body }: S3Response, { start, end }: ByteRange): Uint8Array {
  // A server without range support returns the whole object.
  if (status !== 206) return body.slice(start, end);
  const [, first, last, size] = /^bytes (\d+)-(\d+)\/(\d+|\*)$/.exec(headers['content-range'] ?? '') ?? [];
  const isWhole = size === '*' ? body.length === end - start : Number(last) === Math.min(end, Number(size)) - 1;
  if (Number(first) !== start || body.length !== Number(last) - start + 1 || !isWhole) {
    throw new FailedAttempt('the response has a different range than requested');
  }
  return body;
}

const deniedCodes = ['AccessDenied', 'AccountProblem', 'AllAccessDisabled', 'InvalidObjectState'];

/**
 * A batch delete lists its failures inside a successful response. Garage also lists the objects that were absent.
 * A failure has no status of its own, so the request is retried unless its code is that of a denial.
 */
export function requireAllDeleted(response: S3Response): void {
  const failures = childrenNamed(readXml(response), 'Error').flatMap((error) => {
    const reason = textOf(error, 'Code');
    const message = `deleting ${textOf(error, 'Key')} failed: ${textOf(error, 'Message')}`;
    if (reason === 'NoSuchKey') return [];
    if (!reason || !deniedCodes.includes(reason)) return new FailedAttempt(message);
    return refusalError({ status: 403, reason, message, region: undefined }, response);
  });
  const failure = failures.find((each) => !(each instanceof FailedAttempt)) ?? failures[0];
  if (failure !== undefined) throw failure;
}
