// BLAKE3's tree and slices of it, written plainly from the BLAKE3 paper and Bao's specification. Slow; the reference for the tests.

const initial = [0x6a09e667, 0xbb67ae85, 0x3c6ef372, 0xa54ff53a, 0x510e527f, 0x9b05688c, 0x1f83d9ab, 0x5be0cd19];
const permutation = [2, 6, 3, 10, 7, 0, 4, 13, 1, 11, 12, 5, 9, 14, 15, 8];

function compress(value: readonly number[], block: Uint8Array, counter: number, flags: number): number[] {
  const padded = new Uint8Array(64);
  padded.set(block);
  const view = new DataView(padded.buffer);
  let words = Array.from({ length: 16 }, (_, i) => view.getUint32(4 * i, true));
  const v = [...value, ...initial.slice(0, 4), counter | 0, Math.floor(counter / 2 ** 32), block.length, flags];
  const turn = (x: number, bits: number) => (x >>> bits) | (x << (32 - bits));
  const mix = (a: number, b: number, c: number, d: number, x: number, y: number) => {
    for (const [word, first, second] of [
      [x, 16, 12],
      [y, 8, 7],
    ] as const) {
      v[a] = (v[a]! + v[b]! + word) | 0;
      v[d] = turn(v[d]! ^ v[a]!, first);
      v[c] = (v[c]! + v[d]!) | 0;
      v[b] = turn(v[b]! ^ v[c]!, second);
    }
  };
  for (let round = 0; round < 7; round++) {
    for (let i = 0; i < 4; i++) mix(i, 4 + i, 8 + i, 12 + i, words[2 * i]!, words[2 * i + 1]!);
    for (let i = 0; i < 4; i++) {
      mix(i, 4 + ((i + 1) % 4), 8 + ((i + 2) % 4), 12 + ((i + 3) % 4), words[8 + 2 * i]!, words[9 + 2 * i]!);
    }
    words = permutation.map((from) => words[from]!);
  }
  return v.slice(0, 8).map((word, i) => word ^ v[8 + i]!);
}

function bytesOf(value: readonly number[]): Uint8Array {
  return new Uint8Array(Uint32Array.from(value).buffer);
}

/** The hash of the subtree above bytes that begin at offset `start` of their blob. */
export function plainSubtreeHash(bytes: Uint8Array, start: number, isRoot: boolean): Uint8Array {
  const root = isRoot ? 8 : 0;
  if (bytes.length > 1024) {
    const left = leftBytes(bytes.length, 1024);
    const pair = Buffer.concat([
      plainSubtreeHash(bytes.subarray(0, left), start, false),
      plainSubtreeHash(bytes.subarray(left), start + left, false),
    ]);
    return plainParentHash(pair, isRoot);
  }
  let value: readonly number[] = initial;
  const blockCount = Math.max(1, Math.ceil(bytes.length / 64));
  for (let i = 0; i < blockCount; i++) {
    const flags = (i === 0 ? 1 : 0) | (i === blockCount - 1 ? 2 | root : 0);
    value = compress(value, bytes.subarray(64 * i, 64 * i + 64), start / 1024, flags);
  }
  return bytesOf(value);
}

function plainParentHash(pair: Uint8Array, isRoot: boolean): Uint8Array {
  return bytesOf(compress(initial, pair, 0, isRoot ? 12 : 4));
}

/** The left side has the largest power of two of leaves that leaves something for the right side. */
function leftBytes(length: number, leafBytes: number): number {
  let left = leafBytes;
  while (2 * left < length) left *= 2;
  return left;
}

/** A whole slice. */
export function plainSlice(bytes: Uint8Array, start: number, end: number, groupBytes: number): Uint8Array {
  const first = Math.max(0, Math.min(start, bytes.length - 1));
  const last = Math.max(first, end - 1);
  const parts: Uint8Array[] = [new Uint8Array(BigUint64Array.of(BigInt(bytes.length)).buffer)];
  const add = (from: number, to: number) => {
    const isRoot = from === 0 && to === bytes.length;
    if (!isRoot && (from > last || to <= first)) return;
    if (to - from <= groupBytes) {
      parts.push(bytes.subarray(from, to));
      return;
    }
    const middle = from + leftBytes(to - from, groupBytes);
    parts.push(plainSubtreeHash(bytes.subarray(from, middle), from, false));
    parts.push(plainSubtreeHash(bytes.subarray(middle, to), middle, false));
    add(from, middle);
    add(middle, to);
  };
  add(0, bytes.length);
  return Buffer.concat(parts);
}
