// The CRCs that have no native code. A server loads this file when a writer first needs one.
//
// Adding a multiple of its polynomial to a message does not change the CRC. So a multiple with few terms can cancel the first word of
// a message, by XOR into a few later words. Repeated for each word, this folds any message into a short one with the same CRC,
// in half the time that tables need. Each bit of a word folds alone, since Q(x)^64 is Q(x^64) over GF(2).

import { createCRC32, createCRC64, type IHasher } from 'hash-wasm';
import { instantiateNow, unsignedLeb } from '../../base/wasm-module.js';
import { crcPolynomials } from './combine-crcs.js';

const [wordBytes, windowBytes] = [8, 65_536];

/** Returns a function that starts a checksum. */
export async function loadCrc(algorithm: 'crc32c' | 'crc64nvme') {
  const polynomial = crcPolynomials[algorithm];
  return algorithm === 'crc32c'
    ? foldedCrc(polynomial, await createCRC32(Number(polynomial)), [65, 155, 170, 195, 209])
    : foldedCrc(
        polynomial,
        await createCRC64(polynomial.toString(16)),
        [22, 52, 91, 111, 124, 145, 174, 178, 213, 218, 224, 233],
      );
}

/**
 * `distances` ascend, and describe the multiple: how far each of its terms is below the highest.
 * All checksums share `hasher` and the module's memory, which is safe because their methods are synchronous.
 */
function foldedCrc(polynomial: bigint, hasher: IHasher, distances: readonly number[]) {
  const tailBytes = wordBytes * distances.at(-1)!;
  const { fold, memory } = foldLoop(distances, tailBytes);
  const prefix = initialBytes(polynomial, hasher.digestSize);
  return () => {
    /** The last bytes of the message, each with what earlier bytes have folded into it. */
    const tail = new Uint8Array(tailBytes);
    tail.set(prefix, tailBytes - prefix.length);
    return {
      update(bytes: Uint8Array): void {
        for (let start = 0; start < bytes.length; start += windowBytes) {
          const piece = bytes.subarray(start, start + windowBytes);
          memory.set(tail);
          memory.set(piece, tailBytes);
          fold(0, wordBytes * Math.ceil(piece.length / wordBytes), wordBytes);
          tail.set(memory.subarray(piece.length, piece.length + tailBytes));
        }
      },
      digest(): Buffer {
        // The words of the tail stay in the message, so the loop runs backward and undoes their folds into each other.
        memory.fill(0, 0, tailBytes).set(tail, tailBytes);
        fold(tailBytes - wordBytes, -wordBytes, -wordBytes);
        const folded = memory.subarray(tailBytes, 2 * tailBytes);
        // This cancels the hasher's own initial ones.
        for (let index = 0; index < prefix.length; index++) folded[index]! ^= 0xff;
        return Buffer.from(hasher.init().update(folded).digest('binary'));
      },
    };
  };
}

/** A CRC starts with a register of ones. These bytes take a register of zeros there. */
function initialBytes(polynomial: bigint, size: number): Buffer {
  const top = 1n << BigInt(8 * size - 1);
  let register = 2n * top - 1n;
  for (let bit = 0; bit < 8 * size; bit++)
    register = register & top ? 2n * (register ^ polynomial) + 1n : 2n * register;
  return Buffer.from(register.toString(16).padStart(2 * size, '0'), 'hex').reverse();
}

/**
 * For each position from `start` to `end`, exclusive, `fold` XORs the word at `tailBytes + position` with those at the distances
 * before it. `end` must be a whole number of steps away, and at least one.
 */
function foldLoop(distances: readonly number[], tailBytes: number) {
  const load = (distance: number) => [0x20, 0x00, 0x29, 0x03, ...unsignedLeb(tailBytes - wordBytes * distance)];
  // biome-ignore format: an instruction or two to a line
  const body = [
    0x00, // locals: 0 position, 1 end, 2 step, all given
    0x03, 0x40, // loop
    0x20, 0x00, ...load(0), // the position, and its word
    ...distances.flatMap((distance) => [...load(distance), 0x85]), // XOR each earlier word
    0x37, 0x03, ...unsignedLeb(tailBytes), // store the word
    0x20, 0x00, 0x20, 0x02, 0x6a, 0x22, 0x00, // position += step
    0x20, 0x01, 0x47, 0x0d, 0x00, // position != end: repeat
    0x0b, 0x0b, // end of loop and function
  ];
  type Fold = (start: number, end: number, step: number) => void;
  const { f, m } = instantiateNow<Fold>({ parameterCount: 3, resultCount: 0, pageCount: 2, body });
  return { fold: f, memory: new Uint8Array(m.buffer) };
}
