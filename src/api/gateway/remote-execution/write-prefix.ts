// Parses the start of a WriteRequest to find out whether the rest is only data. The offset and the finish flag may
// precede the data. A message with a resource name or another field order is decoded whole.

import type { MessagePrefix } from '../../rpc/fast-path/chunk-prefix.js';
import type { WriteSequence } from './write-sequence.js';

const [offsetTag, finishTag, dataTag] = [0x10, 0x18, 0x52];
/** Three tags, a seven-byte offset, a one-byte flag, and a four-byte length. */
const prefixBytesMax = 3 + 7 + 1 + 4;

export class WritePrefix implements MessagePrefix {
  readonly #bytes = new Uint8Array(prefixBytesMax);
  #count = 0;
  /** The tag whose varint is being read; undefined if a tag comes next. */
  #field: number | undefined;
  #value = 0;
  #unit = 1;
  #offset = 0;
  #finishes = false;

  /** The sequence gets each message that is not decoded whole. */
  constructor(private readonly sequence: Pick<WriteSequence, 'take'>) {}

  reset(): void {
    this.#count = 0;
    this.#field = undefined;
    this.#offset = 0;
    this.#finishes = false;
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
      this.#value = 0;
      this.#unit = 1;
      return undefined;
    }
    // Leave overlong varints to the generated decoder.
    if (this.#unit > (this.#field === dataTag ? 2 ** 21 : 2 ** 42)) return false;
    this.#value += (byte & 0x7f) * this.#unit;
    this.#unit *= 128;
    if (byte >= 0x80) return undefined;
    if (this.#field === dataTag) {
      if (this.#value === remaining) this.sequence.take(this.#offset, this.#finishes, remaining);
      return this.#value === remaining;
    }
    if (this.#field === offsetTag) this.#offset = this.#value;
    else this.#finishes = this.#value !== 0;
    this.#field = undefined;
    return undefined;
  }
}
