// The first bytes of a WriteRequest, until they tell whether only the bytes of its data follow. Its other fields come before the
// data: the offset and whether it is the last. A message with a name, or in another order, is decoded as a whole.

import type { MessagePrefix } from '../../rpc/fast-path/chunk-prefix.js';

const [offsetTag, finishTag, dataTag] = [0x10, 0x18, 0x52];
/** Three tags, a number of ten bytes, one of one byte, and the length of the longest message that is taken. */
const prefixBytesMax = 3 + 10 + 1 + 4;

export class WritePrefix implements MessagePrefix {
  readonly #bytes = new Uint8Array(prefixBytesMax);
  #count = 0;
  /** The tag whose number is being read; undefined in front of a tag. */
  #field: number | undefined;
  #length = 0;
  #shift = 0;

  reset(): void {
    this.#count = 0;
    this.#field = undefined;
  }

  get bytes(): Uint8Array {
    return this.#bytes.slice(0, this.#count);
  }

  take(byte: number, remaining: number): boolean | undefined {
    this.#bytes[this.#count++] = byte;
    if (remaining === 0 || this.#count === prefixBytesMax) return false;
    if (this.#field === undefined) {
      if (byte !== offsetTag && byte !== finishTag && byte !== dataTag) return false;
      this.#field = byte;
      this.#length = 0;
      this.#shift = 0;
      return undefined;
    }
    const shift = this.#shift;
    this.#shift += 7;
    // The generated code reads a number with more bytes than encoders write, or refuses it.
    if (shift > (this.#field === dataTag ? 21 : 63)) return false;
    if (this.#field === dataTag) {
      this.#length |= (byte & 0x7f) << shift;
      return byte < 0x80 ? this.#length === remaining : undefined;
    }
    if (byte < 0x80) this.#field = undefined;
    return undefined;
  }
}
