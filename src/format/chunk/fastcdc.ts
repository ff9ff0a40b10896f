// Content-defined chunking with FastCDC 2020 (Xia et al., "The Design of Fast Content-Defined Chunking"), using the
// parameters of the Remote Execution API. A chunk ends where the masked bits of a rolling hash are zero. The mask has
// more bits before the average size than after it (normalization), which keeps sizes near the average. An edit changes
// only nearby chunks, since boundaries resynchronize soon after it.

import { assert, CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { kib } from '../../base/units.js';
import { hasWasm } from '../../base/wasm-module.js';
import type { Cutter } from './cutter.js';
import type { GearHash } from './gear-hash.js';
import { type Halves, maskOfBits, standardGear } from './gear-table.js';
import { PlainGearHash } from './plain-gear-hash.js';
import { WasmGearHash } from './wasm-gear-hash.js';

/** Smallest average chunk size, the same as in the Remote Execution API. */
const cdcAverageBytesMin = kib;

export interface FastCdcSizes {
  readonly min: number;
  readonly average: number;
  readonly max: number;
}

const normalization = 2;

/** Throws `invalid_argument` unless the average is a power of two in the supported range. */
export function fastCdcSizes(average: number): FastCdcSizes {
  const { cdcAverageBytesMax: most } = protocolLimits;
  if (!Number.isInteger(Math.log2(average)) || average < cdcAverageBytesMin || average > most) {
    throw new CairnError(
      'invalid_argument',
      `average chunk size must be a power of two from ${cdcAverageBytesMin} to ${most}, not ${average}`,
    );
  }
  return { min: average / 4, average, max: average * 4 };
}

export class FastCdcCutter implements Cutter {
  readonly #sizes: FastCdcSizes;
  readonly #hash: GearHash;
  readonly #strict: Halves;
  readonly #lax: Halves;
  #length = 0;
  #ended = false;

  /** Sizes are rounded down to even numbers, as in the reference implementation, which processes bytes in pairs. */
  constructor({ min, average, max }: FastCdcSizes, hash: GearHash = createGearHash()) {
    assert(min < average && average < max, 'sizes are in order');
    this.#sizes = { min: even(min), average: even(average), max: even(max) };
    this.#hash = hash;
    const bits = Math.round(Math.log2(average));
    this.#strict = maskOfBits(bits + normalization);
    this.#lax = maskOfBits(bits - normalization);
    hash.reset();
  }

  get ended(): boolean {
    return this.#ended;
  }

  advance(bytes: Uint8Array): number {
    this.#ended = false;
    const { min, average, max } = this.#sizes;
    // No chunk ends before the minimum size, so those bytes are not hashed.
    let at = Math.min(bytes.length, Math.max(0, min - this.#length));
    at = this.#scan(bytes, at, average, this.#strict);
    if (!this.#ended) at = this.#scan(bytes, at, max, this.#lax);
    this.#length += at;
    if (this.#length === max) this.#ended = true;
    if (this.#ended) {
      this.#length = 0;
      this.#hash.reset();
    }
    return at;
  }

  /** Scans for a boundary starting at `from`, while the chunk is shorter than `until`. Returns where it stopped. */
  #scan(bytes: Uint8Array, from: number, until: number, mask: Halves): number {
    const length = this.#length + from;
    if (length < this.#sizes.min || length >= until) return from;
    const end = from + even(Math.min(bytes.length - from, until - length));
    const found = this.#hash.find(bytes, from, end, mask);
    this.#ended = found < end;
    return found;
  }
}

function createGearHash(): GearHash {
  return hasWasm ? new WasmGearHash(standardGear) : new PlainGearHash(standardGear);
}

function even(count: number): number {
  return count - (count % 2);
}
