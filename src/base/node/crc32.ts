// CRC-32, the checksum of all stored bytes, as in gzip and zlib (RFC 1952, section 8). The native
// module is several times as fast; where it does not load, Node's own function gives the same numbers.

import { createRequire } from 'node:module';
import { crc32 as nodeCrc32 } from 'node:zlib';

/** The checksum of `bytes`. With `before`, the checksum of earlier bytes, the result covers those and `bytes` together. */
export type Crc32 = (bytes: Uint8Array, before?: number) => number;

/** The module is an optional dependency: undefined where it does not load. */
function loadNative(): Crc32 | undefined {
  try {
    return (createRequire(import.meta.url)('@node-rs/crc32') as typeof import('@node-rs/crc32')).crc32;
  } catch {
    return undefined;
  }
}

/** Up to this length calling the native module costs more than it saves. */
const smallBytes = 320;

export const nativeCrc32: Crc32 | undefined = loadNative();

/** As formats in text have it: 8 hex digits. */
export function crc32Text(bytes: Uint8Array): string {
  return crc32(bytes).toString(16).padStart(8, '0');
}

export function crc32(bytes: Uint8Array, before = 0): number {
  // For an empty array without memory, zlib would ignore `before`.
  if (bytes.length === 0) return before;
  if (nativeCrc32 === undefined || bytes.length <= smallBytes) return nodeCrc32(bytes, before);
  return nativeCrc32(bytes, before);
}
