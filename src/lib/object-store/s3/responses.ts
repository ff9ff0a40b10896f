// What a successful answer must have. One that lacks it was cut or garbled on the way, or is no success after all, and the request is
// repeated.

import type { ByteRange } from '../../../base/range.js';
import { FailedAttempt } from './attempts.js';
import type { HttpAnswer } from './exchange.js';
import { childrenNamed, parseXml, textOf, type XmlElement } from './xml.js';

export function readXml({ body }: HttpAnswer): XmlElement {
  try {
    return parseXml(new TextDecoder().decode(body));
  } catch (cause) {
    throw new FailedAttempt('the answer cannot be read', { cause });
  }
}

export function requireText(element: XmlElement, name: string): string {
  const text = textOf(element, name);
  if (!text) throw new FailedAttempt(`the answer has no ${name}`);
  return text;
}

/** The name that the server gives to the bytes it has stored. */
export function requireEtag({ headers }: HttpAnswer): string {
  if (!headers.etag) throw new FailedAttempt('the answer does not say that anything was stored');
  return headers.etag;
}

/** The bytes of a range, as far as the object has them. */
export function bytesOfRange({ status, headers, body }: HttpAnswer, { start, end }: ByteRange): Uint8Array {
  // Who knows no ranges answers with everything.
  if (status !== 206) return body.slice(start, end);
  const [, first, last, size] = /^bytes (\d+)-(\d+)\/(\d+|\*)$/.exec(headers['content-range'] ?? '') ?? [];
  const isWhole = size === '*' ? body.length === end - start : Number(last) === Math.min(end, Number(size)) - 1;
  if (Number(first) !== start || body.length !== Number(last) - start + 1 || !isWhole) {
    throw new FailedAttempt('the answer has other bytes than those asked for');
  }
  return body;
}

/** Objects that could not be deleted are listed in an answer that is a success otherwise. */
export function requireAllDeleted(answer: HttpAnswer): void {
  const [error] = childrenNamed(readXml(answer), 'Error');
  if (error !== undefined) throw new FailedAttempt(`${textOf(error, 'Key')} stays: ${textOf(error, 'Message')}`);
}
