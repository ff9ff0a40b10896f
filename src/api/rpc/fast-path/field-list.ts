// Indexes consecutive fields of a request, so that the response can repeat some of them by copying their bytes.

import { envelopeHeadBytes, writeEnvelopeHead } from '../../../base/network/envelope.js';

/** The number of fields that are parsed or copied before yielding. */
export const stepCount = 4096;
/** The cost of one step, in lookups. */
export const lookupsPerStep = 512;
/** Below this length a loop is faster than `set`. */
const copiedByCallBytesMin = 64;
/** The continuation bit of a varint. */
export const continues = 0x80;

export class FieldList {
  protected bytes: Uint8Array;
  /** Where each field ends. */
  protected readonly ends: number[] = [];
  readonly #begin: number;

  /** The first field starts at `begin`. The bytes must not change afterwards. */
  protected constructor(bytes: Uint8Array, begin = 0) {
    this.bytes = bytes;
    this.#begin = begin;
  }

  get count(): number {
    return this.ends.length;
  }

  protected startOf(index: number): number {
    return index === 0 ? this.#begin : this.ends[index - 1]!;
  }

  /** Returns an envelope with the selected fields, followed by `rest`. Awaits `beforeStep` every `stepCount` fields. */
  async encode(
    indexes: readonly number[],
    rest: Uint8Array,
    beforeStep: () => Promise<void> | undefined,
  ): Promise<Uint8Array> {
    let length = rest.length;
    for (const index of indexes) length += this.ends[index]! - this.startOf(index);
    const envelope = Buffer.allocUnsafe(envelopeHeadBytes + length);
    writeEnvelopeHead(envelope, length);
    let to = envelopeHeadBytes;
    for (let start = 0; start < indexes.length; start += stepCount) {
      await beforeStep();
      to = this.#copy(indexes, start, Math.min(indexes.length, start + stepCount), envelope, to);
    }
    envelope.set(rest, to);
    return envelope;
  }

  /** Returns the new end offset in `target`. */
  #copy(indexes: readonly number[], first: number, end: number, target: Uint8Array, start: number): number {
    let to = start;
    for (let i = first; i < end;) {
      const from = this.startOf(indexes[i]!);
      // Copy adjacent fields together.
      while (i + 1 < end && indexes[i + 1] === indexes[i]! + 1) i++;
      const until = this.ends[indexes[i++]!]!;
      if (until - from > copiedByCallBytesMin) {
        target.set(this.bytes.subarray(from, until), to);
        to += until - from;
      } else for (let at = from; at < until; at++) target[to++] = this.bytes[at]!;
    }
    return to;
  }
}

/** Parses a varint field that fills the range. Undefined unless it is minimally encoded, non-zero and below 2⁵³. */
export function numberIn(bytes: Uint8Array, tag: number, start: number, end: number): number | undefined {
  const last = bytes[end - 1]!;
  if (bytes[start] !== tag || end - start < 2 || last === 0 || last >= continues) return undefined;
  let value = 0;
  let unit = 1;
  for (let at = start + 1; at < end; at++, unit *= continues) {
    if (at < end - 1 && bytes[at]! < continues) return undefined;
    value += (bytes[at]! % continues) * unit;
  }
  return Number.isSafeInteger(value) ? value : undefined;
}
