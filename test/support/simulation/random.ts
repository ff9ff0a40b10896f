// Seeded randomness for tests: the same seed gives the same run. Tests of many random rounds are written with `itRandom`.

import { createCipheriv } from 'node:crypto';
import type { Random } from '../../../src/base/random.js';

export interface SeededRandom extends Random {
  readonly seed: number;
  /** A whole number from 0 to `end` − 1. */
  below(end: number): number;
  /** A whole number from `min` to `max`, both included. */
  between(min: number, max: number): number;
  chance(probability: number): boolean;
  pick<T>(items: readonly T[]): T;
}

/** xoshiro128** by Blackman and Vigna, its state spread from the seed by splitmix32. */
export function seededRandom(seed: number): SeededRandom {
  let spread = seed >>> 0;
  const splitmix = () => {
    spread = (spread + 0x9e3779b9) | 0;
    let z = spread;
    z = Math.imul(z ^ (z >>> 16), 0x21f0aaad);
    z = Math.imul(z ^ (z >>> 15), 0x735a2d97);
    return (z ^ (z >>> 15)) >>> 0;
  };
  let a = splitmix();
  let b = splitmix();
  let c = splitmix();
  let d = splitmix();
  const rotate = (x: number, bits: number) => (x << bits) | (x >>> (32 - bits));
  const next = () => {
    const word = Math.imul(rotate(Math.imul(b, 5), 7), 9) >>> 0;
    const t = b << 9;
    c ^= a;
    d ^= b;
    b ^= c;
    a ^= d;
    c ^= t;
    d = rotate(d, 11);
    return word;
  };
  const below = (end: number) => Math.floor((next() / 2 ** 32) * end);
  const words = (count: number) => {
    const found = new Uint32Array(count);
    for (let i = 0; i < count; i++) found[i] = next();
    return found;
  };
  return {
    seed,
    bytes(count) {
      if (count < 10_000) return new Uint8Array(words(Math.ceil(count / 4)).buffer, 0, count);
      // Tests generate gigabytes, and a cipher is more than twice as fast.
      const { buffer, byteOffset } = createCipheriv('aes-128-ctr', words(4), words(4)).update(new Uint8Array(count));
      return new Uint8Array(buffer as ArrayBuffer, byteOffset, count);
    },
    below,
    between: (min, max) => min + below(max - min + 1),
    chance: (probability) => next() / 2 ** 32 < probability,
    pick: (items) => items[below(items.length)]!,
  };
}

/** Cuts the bytes at random places; some pieces are empty. */
export function randomSplit(random: SeededRandom, bytes: Uint8Array, pieceBytesMax: number): Uint8Array[] {
  const pieces: Uint8Array[] = [];
  for (let at = 0; at < bytes.length;) {
    const end = Math.min(bytes.length, at + random.between(0, pieceBytesMax));
    pieces.push(bytes.subarray(at, end));
    at = end;
  }
  return pieces;
}
