// Parses references to named trees: `docs` is the newest version, `docs@3` is version 3, and `docs@2026-01-05` is the
// newest at the end of that day (UTC). A name never looks like a digest, so one argument can accept either.

import { formatTime, parseTime } from '../../base/clock.js';
import { isHashText } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { prefixRange, textKey } from '../../meta/keys.js';
import type { KeyRange } from '../../meta/kv.js';

/** Longest tree name, and longest name of its source host, in UTF-8. */
export const namedTreeNameBytesMax = 255;
const namedTreeHostBytesMax = 255;

export interface TreeReference {
  readonly name: string;
  /** Absent unless the reference gives a number. */
  readonly version?: number;
  /** Selects the newest version stored before this time, in milliseconds since the Unix epoch. */
  readonly before?: number;
}

export const dayMilliseconds = 24 * 3600 * 1000;

/** Throws `invalid_argument` for an invalid name, or if `@` is followed by neither a number nor a date. */
export function parseTreeReference(text: string): TreeReference {
  const at = text.indexOf('@');
  const name = at < 0 ? text : text.slice(0, at);
  checkTreeName(name);
  if (at < 0) return { name };
  const which = text.slice(at + 1);
  if (/^[1-9]\d{0,14}$/.test(which)) return { name, version: Number(which) };
  const start = /^\d{4}-\d\d-\d\d$/.test(which) ? parseTime(`${which}T00:00:00Z`) : Number.NaN;
  // `parseTime` rolls a date such as February 30 over into the next month, so check the round trip.
  if (!Number.isNaN(start) && formatTime(start).startsWith(which)) return { name, before: start + dayMilliseconds };
  throw refusal(
    `invalid version ${JSON.stringify(which)}: use a number or a date, as in "${name}@3" or "${name}@2026-01-05"`,
  );
}

/** Like `parseTreeReference`, but refuses a date, whose version can change. */
export function parseRemovedReference(text: string): Pick<TreeReference, 'name' | 'version'> {
  const reference = parseTreeReference(text);
  if (reference.before === undefined) return reference;
  throw new CairnError('invalid_argument', `specify the version to remove by number, as in "${reference.name}@3"`);
}

export function checkTreeName(name: string): void {
  checkName('tree', name);
}

/** Throws `invalid_argument` for an invalid name. */
export function checkName(kind: 'tree' | 'pin', name: string): void {
  const what = `${kind} name`;
  if (name === '') throw refusal(`${what} must not be empty`);
  if (isHashText(name)) throw refusal(`${JSON.stringify(name)} looks like a digest and cannot be a ${what}`);
  if (name.includes('@')) throw refusal(`${what} must not contain "@", got ${JSON.stringify(name)}`);
  // This catches most paths that are given in place of a name.
  if (name.includes('/') && name.split('/').some((segment) => ['', '.', '..'].includes(segment))) {
    throw refusal(`${what} must not have an empty, "." or ".." segment, got ${JSON.stringify(name)}`);
  }
  refuseUnprintable(name, what, namedTreeNameBytesMax);
}

/**
 * A name as it stands in a key before a further segment. A slash becomes `@`, which no name contains, so that the keys of
 * `a/b` are not among those of `a`.
 */
export function keySegment(name: string): string {
  return name.replaceAll('/', '@');
}

/** The keys `PREFIX/SEGMENT/…` of the names in a namespace. */
export function segmentRanges(prefix: string, namespace: string): KeyRange[] {
  return ['/', '@'].map((next) => prefixRange(textKey(prefix + keySegment(namespace) + next)));
}

/** Throws `invalid_argument` for an invalid host name. Clients may leave it empty. */
export function checkHost(host: string): void {
  refuseUnprintable(host, 'host name', namedTreeHostBytesMax);
}

/** Rejects characters that are invisible, or unsafe in a terminal or a header. */
function refuseUnprintable(text: string, what: string, bytesMax: number): void {
  if (/[\p{Cc}\p{Cs}\p{Zl}\p{Zp}\p{Bidi_Control}]|^\s|\s$/u.test(text)) {
    throw refusal(
      `${what} must not contain control characters or start or end with whitespace, got ${JSON.stringify(text)}`,
    );
  }
  const bytes = Buffer.byteLength(text);
  if (bytes > bytesMax) throw refusal(`${what} must be at most ${bytesMax} bytes, got ${bytes}`);
}

function refusal(message: string): CairnError {
  return new CairnError('invalid_argument', message);
}
