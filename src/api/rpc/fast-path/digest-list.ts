// Reads the repeated digests in field 1 of a message in place, and copies them into the response without creating
// message objects. Only the canonical encoding is supported; the generated decoder handles the rest. In FindMissing a
// flag may follow the digests.

import { type Digest, hashLength, toDigest, toHash } from '../../../base/digest.js';
import { endsWithFlag } from '../../../base/network/envelope.js';
import type { RequestedDigests } from '../blobs/missing-digests.js';
import { continues, FieldList, numberIn, stepCount } from './field-list.js';

const listTag = 0x0a;
const sizeTag = 0x08;
const hashTag = 0x12;
/** The length of the hash field, the only field of a digest of size zero. */
const hashFieldBytes = 2 + hashLength;

export class DigestList extends FieldList implements RequestedDigests {
  readonly #sizes: number[] = [];
  hasFlag = false;

  /** Undefined for a non-canonical encoding or a malformed digest. The bytes must not change afterwards. */
  static parse(bytes: Uint8Array): DigestList | undefined {
    const list = new DigestList(bytes);
    return list.#parse(Number.POSITIVE_INFINITY) ? list : undefined;
  }

  /** Like `parse`, but awaits `beforeStep` every `stepCount` digests. */
  static async parseInSteps(
    bytes: Uint8Array,
    beforeStep: () => Promise<void> | undefined,
  ): Promise<DigestList | undefined> {
    const list = new DigestList(bytes);
    while (list.startOf(list.count) < list.bytes.length) {
      await beforeStep();
      if (!list.#parse(stepCount)) return undefined;
    }
    return list;
  }

  /** Parses up to `countMax` more digests. Returns false on unexpected input. */
  #parse(countMax: number): boolean {
    const bytes = this.bytes;
    let at = this.startOf(this.count);
    for (let count = 0; count < countMax && at < bytes.length; count++) {
      if (endsWithFlag(bytes, at)) {
        this.hasFlag = true;
        this.bytes = bytes.subarray(0, at);
        return true;
      }
      const length = bytes[at + 1]!;
      const end = at + 2 + length;
      const hashAt = end - hashFieldBytes;
      if (bytes[at] !== listTag || length >= continues || end > bytes.length || hashAt < at + 2) return false;
      if (bytes[hashAt] !== hashTag || bytes[hashAt + 1] !== hashLength) return false;
      const size = hashAt === at + 2 ? 0 : numberIn(bytes, sizeTag, at + 2, hashAt);
      if (size === undefined) return false;
      this.ends.push(end);
      this.#sizes.push(size);
      at = end;
    }
    return true;
  }

  at(index: number): Digest {
    const end = this.ends[index]!;
    return toDigest(toHash(this.bytes.subarray(end - hashLength, end)), this.#sizes[index]!);
  }
}
