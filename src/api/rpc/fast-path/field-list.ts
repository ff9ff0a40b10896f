// The fields of a question that stand one behind the other, and some of which its answer repeats, copied from their bytes.

import { envelopeHeadBytes, writeEnvelopeHead } from '../../../base/envelope.js';

/** Fields that are read, or copied, in one step. */
export const stepCount = 4096;
/** What such a step costs, in look-ups. */
export const lookupsPerStep = 512;
/** Fewer bytes are copied sooner than `set` is called. */
const copiedByCallBytesMin = 64;
/** Set in all bytes of a number but the last. */
export const continues = 0x80;

export class FieldList {
  protected bytes: Uint8Array;
  /** Where each field ends. */
  protected readonly ends: number[] = [];
  readonly #begin: number;

  /** The first field begins at `begin`. The bytes must not change. */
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

  /**
   * The fields with these indexes, and `rest`, the bytes of others, in an envelope; in steps, with a call of `beforeStep`
   * before each.
   */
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

  /** Answers where the copies end. */
  #copy(indexes: readonly number[], first: number, end: number, target: Uint8Array, start: number): number {
    let to = start;
    for (let i = first; i < end; ) {
      const from = this.startOf(indexes[i]!);
      // Neighbours are copied together.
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

/**
 * The number in a field that fills these bytes. Undefined unless it has the shortest encoding, is not zero, and is below 2⁵³.
 */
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
