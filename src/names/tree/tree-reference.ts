// How people refer to named trees: `docs` is the newest version, `docs@3` is version 3, and `docs@2026-01-05` the one that was
// newest when that day ended (UTC). A name is not a path, and never looks like a digest, so that either can stand for a tree.

import { formatTime, parseTime } from '../../base/clock.js';
import { isHashText } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';

export interface TreeReference {
  readonly name: string;
  /** Absent unless the reference gives a number. */
  readonly version?: number;
  /** Only what was stored before this time; milliseconds since the Unix epoch. */
  readonly before?: number;
}

const dayMilliseconds = 24 * 3600 * 1000;

/** `invalid_argument` for an invalid name, and for anything after `@` but a number or a day. */
export function parseTreeReference(text: string): TreeReference {
  const at = text.indexOf('@');
  const name = at < 0 ? text : text.slice(0, at);
  checkTreeName(name);
  if (at < 0) return { name };
  const which = text.slice(at + 1);
  if (/^[1-9]\d{0,14}$/.test(which)) return { name, version: Number(which) };
  const start = /^\d{4}-\d\d-\d\d$/.test(which) ? parseTime(`${which}T00:00:00Z`) : Number.NaN;
  // `parseTime` takes a day that the month does not have for one of the next month.
  if (!Number.isNaN(start) && formatTime(start).startsWith(which)) return { name, before: start + dayMilliseconds };
  throw refusal(
    `${JSON.stringify(which)} is no version: say a number or a day, as in "${name}@3" or "${name}@2026-01-05"`,
  );
}

export function checkTreeName(name: string): void {
  checkName('tree', name);
}

/** `invalid_argument` unless such a thing can have this name. */
export function checkName(kind: 'tree' | 'pin', name: string): void {
  const what = `the name of a ${kind}`;
  if (name === '') throw refusal(`a ${kind} has a name`);
  if (isHashText(name)) throw refusal(`${JSON.stringify(name)} looks like a digest, and cannot be ${what}`);
  if (/[/@]/.test(name)) throw refusal(`${what} has no "/" and no "@", as ${JSON.stringify(name)} has`);
  refuseUnprintable(name, what, limits.namedTreeNameBytesMax);
}

/** `invalid_argument` unless a machine can have this name. Empty is allowed, for clients that do not tell theirs. */
export function checkHost(host: string): void {
  refuseUnprintable(host, 'the name of a host', limits.namedTreeHostBytesMax);
}

/** Refuses characters that a terminal or a header would not treat as text, or that a reader would not see. */
function refuseUnprintable(text: string, what: string, bytesMax: number): void {
  if (/[\p{Cc}\p{Cs}\p{Zl}\p{Zp}\p{Bidi_Control}]|^\s|\s$/u.test(text)) {
    throw refusal(`${what} has no control characters, and no space at its ends, as ${JSON.stringify(text)} has`);
  }
  const bytes = Buffer.byteLength(text);
  if (bytes > bytesMax) throw refusal(`${what} has at most ${bytesMax} bytes, not ${bytes}`);
}

function refusal(message: string): CairnError {
  return new CairnError('invalid_argument', message);
}
