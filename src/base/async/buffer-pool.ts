// A pool of buffers for reuse. Fresh memory costs page faults, and makes V8 collect garbage more often, since it counts
// external bytes. A buffer that the caller never returns is simply not reused.

export class BufferPool {
  readonly #bytesMax: number;
  readonly #allocate: (length: number) => Uint8Array;
  /** Idle buffers, the least recently returned first. */
  readonly #idle: Uint8Array[] = [];
  #idleBytes = 0;

  /** Keeps at most `bytesMax` of idle buffers. Callers should use few distinct lengths, since only an exact match is reused. */
  constructor(bytesMax: number, allocate: (length: number) => Uint8Array = (length) => new Uint8Array(length)) {
    this.#bytesMax = bytesMax;
    this.#allocate = allocate;
  }

  /** Returns a buffer of exactly this length, with arbitrary contents. */
  take(length: number): Uint8Array {
    const idle = this.#idle;
    let index = idle.length - 1;
    while (index >= 0 && idle[index]!.length !== length) index--;
    if (index < 0) return this.#allocate(length);
    this.#idleBytes -= length;
    return index === idle.length - 1 ? idle.pop()! : idle.splice(index, 1)[0]!;
  }

  /** Returns a whole buffer to the pool. The caller must not use it afterwards. */
  give(buffer: Uint8Array): void {
    this.#idle.push(buffer);
    this.#idleBytes += buffer.length;
    while (this.#idleBytes > this.#bytesMax) this.#idleBytes -= this.#idle.shift()!.length;
  }
}
