// Parses the start of a WriteRequest to find out whether the rest is only data. The offset and the finish flag may
// precede the data. A message with a resource name or another field order is decoded whole.

import type { MessagePrefix } from '../../rpc/fast-path/chunk-prefix.js';

const [offsetTag, finishTag, dataTag] = [0x10, 0x18, 0x52];
/** Three tags, a ten-byte offset, a one-byte flag, and a four-byte length. */
const prefixBytesMax = 3 + 10 + 1 + 4;

export class WritePrefix implements MessagePrefix {
  readonly #bytes = new Uint8Array(prefixBytesMax);
  #count = 0;
  /** The tag whose varint is being read; undefined if a tag comes next. */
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
    // Leave overlong varints to the generated decoder.
    if (shift > (this.#field === dataTag ? 21 : 63)) return false;
    if (this.#field === dataTag) {
      this.#length |= (byte & 0x7f) << shift;
      return byte < 0x80 ? this.#length === remaining : undefined;
    }
    if (byte < 0x80) this.#field = undefined;
    return undefined;
  }
}
