// CRC-32 as in gzip and zlib (RFC 1952, section 8), the checksum of all stored bytes. The native module is several
// times faster; Node's own function is the fallback and gives the same results.

import { crc32 as nodeCrc32 } from 'node:zlib';
import { loadAddon } from './addon.js';

/** Returns the checksum of `bytes`. Pass the checksum of the preceding bytes as `before` to continue it. */
export type Crc32 = (bytes: Uint8Array, before?: number) => number;

/** Up to this length calling the native module costs more than it saves. */
const smallBytes = 320;

const addon = loadAddon<typeof import('@node-rs/crc32')>('@node-rs/crc32');

export const nativeCrc32: Crc32 | undefined = addon?.crc32;
/** With Castagnoli's polynomial, which only S3's writers use. */
export const nativeCrc32c: Crc32 | undefined = addon?.crc32c;

/** The checksum as 8 hex digits, for text formats. */
export function crc32Text(bytes: Uint8Array): string {
  return crc32(bytes).toString(16).padStart(8, '0');
}

export function crc32(bytes: Uint8Array, before = 0): number {
  // zlib would ignore `before` for an empty array that has no backing memory.
  if (bytes.length === 0) return before;
  if (nativeCrc32 === undefined || bytes.length <= smallBytes) return nodeCrc32(bytes, before);
  return nativeCrc32(bytes, before);
}

/** Up to this length a table lookup for each byte is faster than creating a view and calling zlib. */
const tinyBytes = 96;

const table = Int32Array.from({ length: 256 }, (_, byte) => ~nodeCrc32(Uint8Array.of(byte), 0xffffffff));

/** Like `crc32`, of the bytes from `start` up to `end`. */
export function crc32OfRange(bytes: Uint8Array, start: number, end: number, before = 0): number {
  if (end - start > tinyBytes) return crc32(bytes.subarray(start, end), before);
  let state = ~before;
  for (let i = start; i < end; i++) state = table[(state ^ bytes[i]!) & 0xff]! ^ (state >>> 8);
  return ~state >>> 0;
}
