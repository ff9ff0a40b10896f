// Shared fuzzing helpers: mutators for bytes and text, and the definition of a clean rejection.

import { CairnError, type ErrorCode } from '../../src/base/errors.js';
import type { SeededRandom } from '../support/simulation/random.js';

const interesting = [0, 1, 2, 0x7f, 0x80, 0xff];
const words = [0n, 1n, 0x7fff_ffffn, 0x8000_0000n, 0xffff_ffffn, 2n ** 53n - 1n, 2n ** 53n, 2n ** 63n, 2n ** 64n - 1n];

/** Applies one to four mutations: changed bits, bytes or words, truncation, extension, or moved ranges. */
export function mutateBytes(random: SeededRandom, bytes: Uint8Array): Uint8Array<ArrayBuffer> {
  let damaged = joined(bytes);
  for (let kinds = random.between(1, 4); kinds > 0; kinds--) damaged = damage(random, damaged);
  return damaged;
}

/** Copies into a plain `Uint8Array`, because `Buffer` behaves differently in `slice` and `fill`. */
function joined(...pieces: Uint8Array[]): Uint8Array<ArrayBuffer> {
  return new Uint8Array(Buffer.concat(pieces));
}

function damage(random: SeededRandom, bytes: Uint8Array<ArrayBuffer>): Uint8Array<ArrayBuffer> {
  const at = random.below(bytes.length + 1);
  const choice = random.below(8);
  if (choice === 0) return bytes.slice(0, at);
  if (choice === 1) return joined(bytes.subarray(0, at), random.bytes(random.below(20)), bytes.subarray(at));
  if (choice === 2) return joined(bytes.subarray(0, at), bytes.subarray(random.below(bytes.length + 1)));
  if (at === bytes.length) return bytes;
  if (choice === 3) bytes[at]! ^= 1 << random.below(8);
  else if (choice === 4) bytes[at] = random.pick(interesting);
  else if (choice === 5) bytes.fill(random.pick(interesting), at, at + random.below(64));
  else if (choice === 6) bytes.set(random.bytes(Math.min(8, bytes.length - at)), at);
  else if (at + 8 <= bytes.length) new DataView(bytes.buffer).setBigUint64(at, random.pick(words), true);
  return bytes;
}

/** Returns a mutated sample, or unrelated random text. */
export function mutateText(random: SeededRandom, samples: readonly string[], alphabet: string): string {
  let text = random.chance(0.1) ? '' : random.pick(samples);
  for (let edits = random.between(0, 6); edits > 0; edits--) {
    const at = random.below(text.length + 1);
    const end = random.chance(0.5) ? at : at + random.below(4);
    text = text.slice(0, at) + piece(random, samples, alphabet) + text.slice(end);
  }
  return text;
}

function piece(random: SeededRandom, samples: readonly string[], alphabet: string): string {
  if (random.chance(0.1)) return random.pick(samples);
  if (random.chance(0.05)) return random.pick([...alphabet]).repeat(random.below(2000));
  const letters = Array.from({ length: random.below(4) }, () => random.pick([...alphabet]));
  if (random.chance(0.1)) letters.push(String.fromCodePoint(random.pick([0, 10, 0x7f, 0xe9, 0x2028, 0x1f600, 0xfffd])));
  return letters.join('');
}

/** Runs a decoder. Returns its result, or undefined if it threw a `CairnError` with one of these codes. */
export function tryDecode<T>(decode: () => T, ...codes: ErrorCode[]): T | undefined {
  try {
    return decode();
  } catch (error) {
    expectRefusal(error, codes);
    return undefined;
  }
}

export async function tryDecodeAsync<T>(decode: () => Promise<T>, ...codes: ErrorCode[]): Promise<T | undefined> {
  try {
    return await decode();
  } catch (error) {
    expectRefusal(error, codes);
    return undefined;
  }
}

function expectRefusal(error: unknown, codes: readonly ErrorCode[]): void {
  if (error instanceof CairnError && codes.includes(error.code)) return;
  throw error;
}
