// Parses the start of an UploadRequest, byte by byte, to find out whether it is a plain chunk: the tag of field 2, a
// length, and then only the chunk's bytes.

const chunkTag = 0x12;
/** A tag and a four-byte length. */
const prefixBytesMax = 5;

/** An incremental parser for the start of each upload message. */
export interface MessagePrefix {
  /** Begins the next message. */
  reset(): void;
  /** A copy of the bytes taken so far. */
  readonly bytes: Uint8Array;
  /**
   * Takes one byte, after which `remaining` bytes of the message follow. Returns whether those are all chunk data, or
   * undefined if that is not known yet.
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
