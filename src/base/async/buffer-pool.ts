// Keeps buffers of one size for reuse. Allocating memory for every small task costs page faults, and makes the garbage
// collector run, which counts the bytes outside its heap. A buffer that is never given back is merely not reused.

export class BufferPool {
  readonly #length: number;
  readonly #countMax: number;
  readonly #spares: Uint8Array[] = [];

  /** Keeps at most `countMax` unused buffers. */
  constructor(length: number, countMax: number) {
    this.#length = length;
    this.#countMax = countMax;
  }

  /** Returns a whole buffer with arbitrary contents. */
  take(): Uint8Array {
    return this.#spares.pop() ?? new Uint8Array(this.#length);
  }

  /** The buffer must not be read or written after this. */
  give(buffer: Uint8Array): void {
    if (this.#spares.length < this.#countMax) this.#spares.push(buffer);
  }
}
