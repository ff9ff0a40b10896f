// The Gear hash as two hand-assembled WebAssembly loops. Each step takes two bytes, using a second table shifted by
// one bit (section 3.7 of the FastCDC paper), which requires masks without the top bit. Input is copied into the
// module's memory first. All hashers of one table share an instance, since each instance reserves gigabytes of address
// space. That is safe because `find` is synchronous, and swaps its state in and out.

import { assert } from '../../base/errors.js';
import { instantiateNow } from '../../base/wasm-module.js';
import type { GearHash } from './gear-hash.js';
import type { GearTable, Halves } from './gear-table.js';

/** Offsets in the module's two memory pages. Values are 8 bytes, little-endian. The code hardcodes the first five. */
const at = { table: 0, shiftedTable: 2048, hash: 4096, mask: 4104, shiftedMask: 4112, window: 65_536 };
const windowBytes = 65_536;

/** The first loop skips blocks of this size that have no boundary. The second finds its position. */
const blockBytes = 32;

// biome-ignore format: an instruction or two to a line
const pairOfBlock = (offset: number) => [
  0x20, 0x05, 0x42, 0x02, 0x86, // ahead << 2
  0x20, 0x00, 0x2d, 0x00, offset, 0x41, 0x03, 0x74, 0x29, 0x03, 0x80, 0x10, // shifted table of the first byte
  0x7c, 0x22, 0x05, 0x20, 0x04, 0x83, 0x50, 0x0d, 0x01, // ahead = their sum; no bit of the shifted mask: leave the block
  0x20, 0x05, // ahead
  0x20, 0x00, 0x2d, 0x00, offset + 1, 0x41, 0x03, 0x74, 0x29, 0x03, 0x00, // table entry of the second byte
  0x7c, 0x22, 0x05, 0x20, 0x03, 0x83, 0x50, 0x0d, 0x01, // ahead = their sum; no bit of the mask: leave the block
];

// biome-ignore format: an instruction or two to a line
const body = [
  0x01, 0x04, 0x7e, // locals: 0 position, 1 end, both given; 2 hash, 3 mask, 4 shifted mask, 5 the hash ahead
  0x41, 0x00, 0x29, 0x03, 0x80, 0x20, 0x21, 0x02, // hash = [4096]
  0x41, 0x00, 0x29, 0x03, 0x88, 0x20, 0x21, 0x03, // mask = [4104]
  0x41, 0x00, 0x29, 0x03, 0x90, 0x20, 0x21, 0x04, // shifted mask = [4112]
  0x02, 0x40, 0x03, 0x40, // block, loop
  0x20, 0x00, 0x41, blockBytes, 0x6a, 0x20, 0x01, 0x4b, 0x0d, 0x01, // position + blockBytes > end: leave the block
  0x20, 0x02, 0x21, 0x05, // ahead = hash
  ...Array.from({ length: blockBytes / 2 }, (_, pair) => pairOfBlock(2 * pair)).flat(),
  0x20, 0x05, 0x21, 0x02, // hash = ahead
  0x20, 0x00, 0x41, blockBytes, 0x6a, 0x21, 0x00, // position += blockBytes
  0x0c, 0x00, 0x0b, 0x0b, // repeat; end of loop and block
  0x02, 0x40, // block
  0x03, 0x40, // loop
  0x20, 0x00, 0x20, 0x01, 0x4f, 0x0d, 0x01, // position >= end: leave the block
  0x20, 0x02, 0x42, 0x02, 0x86, // hash << 2
  0x20, 0x00, 0x2d, 0x00, 0x00, 0x41, 0x03, 0x74, 0x29, 0x03, 0x80, 0x10, // shifted table of the byte at position
  0x7c, 0x22, 0x02, // hash = their sum
  0x20, 0x04, 0x83, 0x50, 0x0d, 0x01, // no bit of the shifted mask: leave the block
  0x20, 0x02, // hash
  0x20, 0x00, 0x2d, 0x00, 0x01, 0x41, 0x03, 0x74, 0x29, 0x03, 0x00, // table entry of the next byte
  0x7c, 0x22, 0x02, // hash = their sum
  0x20, 0x03, 0x83, 0x50, 0x04, 0x40, // no bit of the mask: if
  0x20, 0x00, 0x41, 0x01, 0x6a, 0x21, 0x00, 0x0c, 0x02, 0x0b, // position += 1, leave the block
  0x20, 0x00, 0x41, 0x02, 0x6a, 0x21, 0x00, // position += 2
  0x0c, 0x00, 0x0b, 0x0b, // repeat; end of loop and block
  0x41, 0x00, 0x20, 0x02, 0x37, 0x03, 0x80, 0x20, // [4096] = hash
  0x20, 0x00, 0x0b, // position
];

/** Start and end in memory → position, as `GearHash.find`. */
type Find = (start: number, end: number) => number;

/** An instance of the module with the constants of one table. */
interface Loop {
  readonly find: Find;
  readonly memory: Uint8Array;
  readonly words: DataView;
}

const loops = new WeakMap<GearTable, Loop>();

export class WasmGearHash implements GearHash {
  readonly #loop: Loop;
  #hash: Halves = zero;

  constructor(table: GearTable) {
    const loop = loops.get(table) ?? createLoop(table);
    loops.set(table, loop);
    this.#loop = loop;
  }

  reset(): void {
    this.#hash = zero;
  }

  find(bytes: Uint8Array, start: number, end: number, mask: Halves): number {
    assert((end - start) % 2 === 0, 'bytes are hashed in pairs');
    const { find, memory, words } = this.#loop;
    put(words, at.hash, this.#hash);
    put(words, at.mask, mask);
    put(words, at.shiftedMask, shifted(mask));
    let from = start;
    while (from < end) {
      const count = Math.min(windowBytes, end - from);
      memory.set(bytes.subarray(from, from + count), at.window);
      const found = find(at.window, at.window + count) - at.window;
      from += found;
      if (found < count) break;
    }
    this.#hash = { high: words.getUint32(at.hash + 4, true), low: words.getUint32(at.hash, true) };
    return from;
  }
}

const zero: Halves = { high: 0, low: 0 };

function createLoop(table: GearTable): Loop {
  const { m, f } = instantiateNow<Find>({ parameterCount: 2, resultCount: 1, pageCount: 2, body });
  const words = new DataView(m.buffer);
  for (let byte = 0; byte < 256; byte++) {
    const number = { high: table.high[byte]!, low: table.low[byte]! };
    put(words, at.table + 8 * byte, number);
    put(words, at.shiftedTable + 8 * byte, shifted(number));
  }
  return { find: f, memory: new Uint8Array(m.buffer), words };
}

function put(words: DataView, position: number, { high, low }: Halves): void {
  words.setUint32(position, low, true);
  words.setUint32(position + 4, high, true);
}

function shifted({ high, low }: Halves): Halves {
  return { high: ((high << 1) | (low >>> 31)) >>> 0, low: (low << 1) >>> 0 };
}
