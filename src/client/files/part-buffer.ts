// Regroups the pieces of a stream into fixed-size parts.

export class PartBuffer {
  readonly #partBytes: number;
  #part = new Uint8Array(0);
  #length = 0;

  constructor(partBytes: number) {
    this.#partBytes = partBytes;
  }

  /** Yields the parts that this piece completes. The buffer is reused, so each is valid only until the next. */
  *add(piece: Uint8Array): Generator<Uint8Array> {
    let rest = piece;
    while (rest.length > 0) {
      if (this.#part.length === 0) this.#part = new Uint8Array(this.#partBytes);
      const taken = rest.subarray(0, this.#partBytes - this.#length);
      this.#part.set(taken, this.#length);
      this.#length += taken.length;
      rest = rest.subarray(taken.length);
      if (this.#length === this.#partBytes) yield this.rest();
    }
  }

  /** Returns the bytes after the last full part. */
  rest(): Uint8Array {
    const part = this.#part.subarray(0, this.#length);
    this.#length = 0;
    return part;
  }
}
