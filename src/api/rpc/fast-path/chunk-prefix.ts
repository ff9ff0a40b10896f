// The first bytes of an upload's message, until they tell whether it is an ordinary chunk: UploadRequest.chunk (field 2,
// length-delimited), its length, and then nothing but the chunk's bytes. They may come one at a time.

const chunkTag = 0x12;
/** Tag and length of the longest message we take. */
const prefixBytesMax = 5;

/** Looks at the first bytes of each message. */
export interface MessagePrefix {
  /** Begins the next message. */
  reset(): void;
  /** The bytes taken so far, in a new buffer that the caller owns. */
  readonly bytes: Uint8Array;
  /**
   * Takes one byte, after which `remaining` bytes of the message are left. Answers whether those are the bytes of a chunk;
   * undefined while that is not known.
   */
  take(byte: number, remaining: number): boolean | undefined;
}

export class ChunkPrefix implements MessagePrefix {
  readonly #bytes = new Uint8Array(prefixBytesMax);
  #count = 0;
  #length = 0;

  reset(): void {
    this.#count = 0;
    this.#length = 0;
  }

  get bytes(): Uint8Array {
    return this.#bytes.slice(0, this.#count);
  }

  take(byte: number, remaining: number): boolean | undefined {
    const index = this.#count++;
    this.#bytes[index] = byte;
    if (index === 0) return byte === chunkTag && remaining > 0 ? undefined : false;
    this.#length |= (byte & 0x7f) << (7 * (index - 1));
    if (byte < 0x80) return this.#length === remaining;
    return this.#count === prefixBytesMax || remaining === 0 ? false : undefined;
  }
}
