// The digests in a message whose field 1 repeats them, as NegotiateBlobs' question and its answer do. They are read from the
// message's bytes, and copied from there into the answer, so that no digest becomes a message object. Only the one encoding
// that encoders produce is read here; the general decoder reads all others. FindMissing's question may have a flag behind them.

import { type Digest, hashLength, toDigest, toHash } from '../../../base/digest.js';
import { endsWithFlag } from '../../../base/envelope.js';
import type { AskedDigests } from '../blobs/missing-digests.js';
import { continues, FieldList, numberIn, stepCount } from './field-list.js';

const listTag = 0x0a;
const sizeTag = 0x08;
const hashTag = 0x12;
/** Length of the field with the hash, which is all that a digest of size zero has. */
const hashFieldBytes = 2 + hashLength;

export class DigestList extends FieldList implements AskedDigests {
  readonly #sizes: number[] = [];
  /** The message had the flag. */
  hasFlag = false;

  /** Undefined for a message in another encoding, or with a malformed digest. The bytes must not change. */
  static parse(bytes: Uint8Array): DigestList | undefined {
    const list = new DigestList(bytes);
    return list.#parse(Number.POSITIVE_INFINITY) ? list : undefined;
  }

  /** The same in steps, with a call of `beforeStep` before each. */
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

  /** Reads so many more digests, or all that are left; false when it meets anything else. */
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
