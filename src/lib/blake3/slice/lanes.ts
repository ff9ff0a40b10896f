// BLAKE3's compression function (section 2.2 of the paper) as a WebAssembly SIMD module with four lanes: each vector
// holds the same word of four inputs. The code is generated here, with all seven rounds unrolled.

import { instantiate, unsignedLeb, type WasmInstance } from '../../../base/wasm-module.js';

/**
 * Hashes four inputs that begin `stride` bytes apart in memory. Each has `blockCount` blocks of 64 bytes, of which the last one
 * counts as `lastBytes` long. Their chunk counters are `counter`, `counter + step`, and so on. `firstFlags` and `lastFlags` apply
 * to the first and the last block. The four chaining values are written to `output`, 32 bytes each.
 */
type CompressLanes = (
  input: number,
  stride: number,
  blockCount: number,
  lastBytes: number,
  counter: number,
  step: number,
  firstFlags: number,
  lastFlags: number,
  output: number,
) => void;

export type Lanes = WasmInstance<CompressLanes>;

export function loadLanes(): Promise<Lanes> {
  return instantiate({ parameterCount: 9, resultCount: 0, pageCount: 1, body: flat(code()) });
}

const initialWords = [0x6a09e667, 0xbb67ae85, 0x3c6ef372, 0xa54ff53a, 0x510e527f, 0x9b05688c, 0x1f83d9ab, 0x5be0cd19];
const roundCount = 7;
/** The message word permutation applied between rounds. */
const permutation = [2, 6, 3, 10, 7, 0, 4, 13, 1, 11, 12, 5, 9, 14, 15, 8];

type Four = readonly [number, number, number, number];

/** The words of the state that a round mixes with each other: first the columns, then the diagonals. */
const mixed: readonly Four[] = [
  [0, 4, 8, 12],
  [1, 5, 9, 13],
  [2, 6, 10, 14],
  [3, 7, 11, 15],
  [0, 5, 10, 15],
  [1, 6, 11, 12],
  [2, 7, 8, 13],
  [3, 4, 9, 14],
];

// Indices of the function's locals: its parameters, `isLast`, and 34 vectors.
const [input, stride, blockCount, lastBytes, counter, step] = [0, 1, 2, 3, 4, 5];
const [firstFlags, lastFlags, output, isLast] = [6, 7, 8, 9];
const state = (word: number) => 10 + word;
const message = (word: number) => 26 + word;
/** Byte shuffles for `moveBytes` that rotate each word right by 8 or 16 bits. */
const rotated = { 8: 42, 16: 43 };
const vectorCount = 34;

/** A sequence of instructions. Nesting is only for readability. */
type Code = number | readonly Code[];

function flat(code: Code): number[] {
  return typeof code === 'number' ? [code] : code.flatMap(flat);
}

const four = [0, 1, 2, 3];
const get = (local: number): Code => [0x20, local];
const set = (local: number): Code => [0x21, local];
/** Takes values below 128. */
const i32 = (value: number): Code => [0x41, 128 | value, 0];
const [add, subtract, multiply, or, equal, select] = [0x6a, 0x6b, 0x6c, 0x72, 0x46, 0x1b];

const vector = (operation: number, ...rest: number[]): Code => [0xfd, unsignedLeb(operation), rest];
const load = (offset: number) => vector(0, 0, offset);
const store = (offset: number) => vector(11, 0, offset);
const words = (...values: Four) => vector(12, ...new Uint8Array(Uint32Array.from(values).buffer));
const same = (value: number) => words(value, value, value, value);
/** Makes a vector of four of the eight words in the two vectors on the stack. */
const pick = (...picked: Four) => vector(13, ...picked.flatMap((word) => four.map((byte) => 4 * word + byte)));
const [moveBytes, spread, orVectors, xor] = [vector(14), vector(17), vector(80), vector(81)];
const [shiftLeft, shiftRight, addWords, multiplyWords] = [vector(171), vector(173), vector(174), vector(181)];

function code(): Code {
  return [
    [2, 1, 0x7f, vectorCount, 0x7b], // locals: one number, and the vectors
    [rotation(8), set(rotated[8]), rotation(16), set(rotated[16])],
    initialWords.map((value, word) => [same(value), set(state(word))]),
    [0x03, 0x40], // loop
    [get(blockCount), i32(1), equal, set(isLast)],
    four.map(loadQuarter),
    four.map((word) => [same(initialWords[word]!), set(state(8 + word))]),
    [get(counter), spread, get(step), spread, words(0, 1, 2, 3), multiplyWords, addWords, set(state(12))],
    [same(0), set(state(13))], // the upper half of the counter
    [get(lastBytes), i32(64), get(isLast), select, spread, set(state(14))],
    [get(lastFlags), i32(0), get(isLast), select, get(firstFlags), or, spread, set(state(15))],
    rounds(),
    initialWords.map((_, word) => [get(state(word)), get(state(8 + word)), xor, set(state(word))]),
    [i32(0), set(firstFlags)],
    [get(input), i32(64), add, set(input)],
    [get(blockCount), i32(1), subtract, set(blockCount)],
    [get(blockCount), 0x0d, 0x00, 0x0b], // repeat while blocks remain; end of loop
    storeHalf(0),
    storeHalf(4),
    0x0b,
  ];
}

/** Loads words 4 × `quarter` to 4 × `quarter` + 3 of each input's block. */
function loadQuarter(quarter: number): Code {
  const locals = four.map((word) => message(4 * quarter + word));
  const lane = (index: number) => [get(input), get(stride), i32(index), multiply, add];
  return [locals.map((local, index) => [lane(index), load(16 * quarter), set(local)]), transpose(locals)];
}

/** Stores four words of each chaining value, from `first` on. */
function storeHalf(first: number): Code {
  const locals = four.map((word) => state(first + word));
  return [transpose(locals), locals.map((local, index) => [get(output), get(local), store(32 * index + 4 * first)])];
}

/** Transposes the 4 × 4 words in these four locals. */
function transpose(locals: readonly number[]): Code {
  const [a, b, c, d] = locals as Four;
  const low = pick(0, 4, 1, 5);
  const high = pick(2, 6, 3, 7);
  const setAll = [set(d), set(c), set(b), set(a)];
  return [
    [get(a), get(b), low, get(a), get(b), high, get(c), get(d), low, get(c), get(d), high, setAll],
    [get(a), get(c), pick(0, 1, 4, 5), get(a), get(c), pick(2, 3, 6, 7)],
    [get(b), get(d), pick(0, 1, 4, 5), get(b), get(d), pick(2, 3, 6, 7), setAll],
  ];
}

function rounds(): Code {
  const code: Code[] = [];
  let order = permutation.map((_, word) => message(word));
  for (let round = 0; round < roundCount; round++) {
    code.push(mixed.map((four, at) => mix(four, order[2 * at]!, order[2 * at + 1]!)));
    order = permutation.map((word) => order[word]!);
  }
  return code;
}

function mix(four: Four, first: number, second: number): Code {
  const [a, b, c, d] = four.map(state) as unknown as Four;
  const half = (word: number, bitsOfD: 8 | 16, bitsOfB: number) => [
    [get(a), get(b), addWords, get(word), addWords, set(a)],
    [get(d), get(a), xor, get(rotated[bitsOfD]), moveBytes, set(d)],
    [get(c), get(d), addWords, set(c)],
    [get(b), get(c), xor, set(b)],
    [get(b), i32(bitsOfB), shiftRight, get(b), i32(32 - bitsOfB), shiftLeft, orVectors, set(b)],
  ];
  return [half(first, 16, 12), half(second, 8, 7)];
}

function rotation(bits: number): Code {
  return vector(12, ...Array.from({ length: 16 }, (_, at) => (at & 12) | ((at + bits / 8) & 3)));
}
