// Edited versions of content, for tests of delta transfers.

import { createCipheriv } from 'node:crypto';
import type { SeededRandom } from '../simulation/random.js';

/** Replaces `removed` bytes at an offset with the text. */
export function spliced(bytes: Uint8Array, at: number, text: string, removed = 0): Buffer {
  return Buffer.concat([bytes.subarray(0, at), Buffer.from(text), bytes.subarray(at + removed)]);
}

/** Inserts new bytes, zeros or a copy of another range, or deletes a range. */
export function randomEdit(random: SeededRandom, bytes: Uint8Array): Buffer {
  const at = random.between(0, bytes.length);
  const length = random.between(1, random.pick([10, 10_000, 300_000]));
  const from = random.between(0, bytes.length);
  const inserted = random.pick([
    () => random.bytes(length),
    () => new Uint8Array(length),
    () => bytes.subarray(from, from + length),
    () => new Uint8Array(0),
  ])();
  return Buffer.concat([bytes.subarray(0, at), inserted, bytes.subarray(inserted.length === 0 ? at + length : at)]);
}

/** Incompressible bytes. The seeded generator is too slow for megabytes. */
export function noise(seed: number, length: number): Buffer {
  return createCipheriv('aes-128-ctr', Buffer.alloc(16, seed), Buffer.alloc(16)).update(Buffer.alloc(length));
}

export const smallEdits: Readonly<Record<string, (bytes: Buffer) => Buffer>> = {
  append: (bytes) => spliced(bytes, bytes.length, 'one more line'),
  overwrite: (bytes) => spliced(bytes, bytes.length >> 1, 'other', 5),
  insertion: (bytes) => spliced(bytes, 10, 'inserted'),
};
