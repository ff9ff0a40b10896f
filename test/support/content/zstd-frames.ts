// Content and hand-built frames for tests of zstd.

import { compress } from '../../../src/lib/zstd/zstd.js';
import { seededRandom } from '../simulation/random.js';

/** Text that compresses to about a quarter, and that differs for each seed. */
export function compressibleBytes(length: number, seed = 1): Buffer {
  const random = seededRandom(seed);
  const words = Array.from({ length: 256 }, () => `${Buffer.from(random.bytes(3)).toString('hex')} `);
  const text = Array.from(random.bytes(Math.ceil(length / 7)), (index) => words[index]).join('');
  return Buffer.from(text, 'latin1').subarray(0, length);
}

/** One frame as a streaming encoder makes it: without a size, and with a window of 2 to the power of `windowLog`. */
export function unsizedFrame(content: Uint8Array, windowLog = 21): Buffer {
  const frame = compress(content, 1);
  const isSingleSegment = (frame[4]! & 0x20) !== 0;
  const sizeFieldBytes = [Number(isSingleSegment), 2, 4, 8][frame[4]! >> 6]!;
  const blocks = frame.subarray((isSingleSegment ? 5 : 6) + sizeFieldBytes);
  return Buffer.concat([frame.subarray(0, 4), Uint8Array.of(0, (windowLog - 10) << 3), blocks]);
}

export function skippableFrame(length: number): Buffer {
  const frame = Buffer.alloc(8 + length);
  frame.writeUInt32LE(0x184d2a53, 0);
  frame.writeUInt32LE(length, 4);
  return frame;
}

/** Made by the `zstd` program from a pipe, so it has a checksum and no size. */
export const referenceFrame = {
  bytes: Buffer.from('28b52ffd04586d000030436169726e20010023514b11d8009c20', 'hex'),
  content: Buffer.from('Cairn '.repeat(50)),
};
