// Keys, key ranges and the most common compares.
//
// V8 stores a short typed array on its heap, and moves it off, which is expensive, when native code or `.buffer`
// accesses it. So these per-key helpers avoid both for short keys.

import type { Compare, KeyRange, KeyValue } from './kv.js';

const encoder = new TextEncoder();

/** Longest text encoded in JavaScript. Most keys are shorter, and for them `TextEncoder` is slower. */
const shortCharactersMax = 64;
/** Above this length, native comparison can be faster, since keys or values may share a long prefix. */
const comparedHereBytesMax = 256;

/** Encodes text as a UTF-8 key. */
export function textKey(text: string): Uint8Array {
  if (text.length > shortCharactersMax) return encoder.encode(text);
  const key = new Uint8Array(text.length);
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (code > 0x7f) return encoder.encode(text);
    key[i] = code;
  }
  return key;
}

/** Decodes a UTF-8 key. */
export function keyText(key: Uint8Array): string {
  // `Buffer.from(key)` would copy.
  return Buffer.from(key.buffer, key.byteOffset, key.length).toString();
}

/** Compares byte by byte; a key sorts before the longer keys that begin with it. */
export function compareKeys(a: Uint8Array, b: Uint8Array): number {
  const length = Math.min(a.length, b.length);
  if (length > comparedHereBytesMax) return Buffer.compare(a, b);
  for (let i = 0; i < length; i++) if (a[i] !== b[i]) return a[i]! < b[i]! ? -1 : 1;
  return Math.sign(a.length - b.length);
}

export const everyKey: KeyRange = { start: new Uint8Array(0), end: new Uint8Array(0) };

/** Every key that begins with these bytes. */
export function prefixRange(prefix: Uint8Array): KeyRange {
  let length = prefix.length;
  while (length > 0 && prefix[length - 1] === 0xff) length -= 1;
  const end = prefix.slice(0, length);
  if (length > 0) end[length - 1]! += 1;
  return { start: prefix, end };
}

export function isInRange(key: Uint8Array, range: KeyRange): boolean {
  return range.end === undefined ? compareKeys(key, range.start) === 0 : isInSpan(key, spanOf(range));
}

export function isInSpan(key: Uint8Array, { start, end }: KeySpan): boolean {
  return compareKeys(key, start) >= 0 && (end === undefined || compareKeys(key, end) < 0);
}

/** Holds if the key does not exist. */
export function absent(key: Uint8Array): Compare {
  return { key, target: 'version', is: '=', value: 0 };
}

export function present(key: Uint8Array): Compare {
  return { key, target: 'version', is: '>', value: 0 };
}

/** Holds if the key has not been written since it was `read`. Undefined means that it was read as absent. */
export function unchanged(key: Uint8Array, read: KeyValue | undefined): Compare {
  return { key, target: 'revision', is: '=', value: read?.revision ?? 0 };
}

/** The first key after this one. */
export function nextKey(key: Uint8Array): Uint8Array {
  const next = new Uint8Array(key.length + 1);
  next.set(key);
  return next;
}

/** A range as plain bounds; without `end` it has no upper bound. */
export interface KeySpan {
  readonly start: Uint8Array;
  readonly end: Uint8Array | undefined;
}

/** The part of the range after the key `after`, if that is given. May be empty. */
export function spanOf({ start, end }: KeyRange, after?: Uint8Array): KeySpan {
  const bound = end === undefined ? nextKey(start) : end.length === 0 ? undefined : end;
  const startsLater = after !== undefined && compareKeys(after, start) >= 0;
  return { start: startsLater ? nextKey(after) : start, end: bound };
}

/** A key as a string with one character for each byte, for use in large Maps and Sets. */
export function keyName(key: Uint8Array): string {
  if (key.length <= shortCharactersMax) return Reflect.apply(String.fromCharCode, undefined, key);
  return Buffer.from(key.buffer, key.byteOffset, key.byteLength).toString('latin1');
}

/** The prefix of accounts, including password hashes and the signing key. Exports omit these keys. */
export const accountsPrefix: Uint8Array = textKey('auth/');

/** The prefix of a bucket's commit log. Exports omit these keys too, since they are useless elsewhere. */
const bucketPrefix: Uint8Array = textKey('bucket/');

export function isOfBucket(key: Uint8Array): boolean {
  return compareKeys(key.subarray(0, bucketPrefix.length), bucketPrefix) === 0;
}

export function isOfAccounts(key: Uint8Array): boolean {
  return compareKeys(key.subarray(0, accountsPrefix.length), accountsPrefix) === 0;
}
