import { StreamCutter } from '../../../src/format/chunk/cutter.js';
import { FastCdcCutter, type FastCdcSizes } from '../../../src/format/chunk/fastcdc.js';
import type { GearHash } from '../../../src/format/chunk/gear-hash.js';
import type { GearTable } from '../../../src/format/chunk/gear-table.js';
import { PlainGearHash } from '../../../src/format/chunk/plain-gear-hash.js';
import { WasmGearHash } from '../../../src/format/chunk/wasm-gear-hash.js';

export const hashes: readonly { name: string; create: (table: GearTable) => GearHash }[] = [
  { name: 'WebAssembly', create: (table) => new WasmGearHash(table) },
  { name: 'plain JavaScript', create: (table) => new PlainGearHash(table) },
];

/** Returns the chunk lengths of a stream that arrives in these pieces. */
export function cut(pieces: Iterable<Uint8Array>, sizes: FastCdcSizes, hash: GearHash): number[] {
  const cutter = new StreamCutter(new FastCdcCutter(sizes, hash));
  const lengths: number[] = [];
  let length = 0;
  for (const piece of pieces) {
    for (const { bytes, ends } of cutter.push(piece)) {
      length += bytes.length;
      if (!ends) continue;
      lengths.push(length);
      length = 0;
    }
  }
  length += cutter.rest().length;
  return length > 0 ? [...lengths, length] : lengths;
}
